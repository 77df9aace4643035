/** Runs the programs that write with the Millrace producer. Each writer has a topic of its name. */
import { createHash } from 'node:crypto'
import type { Client } from '../../../src/client/client.ts'
import type { ConsumerRecord } from '../../../src/client/consumer/consumer-options.ts'
import type { ProgramOf } from './programs.ts'
import type { Run } from './run.ts'
import { textOf, Values } from './values.ts'

type Writer = ProgramOf<'write'>['writers'][number]

/** The time that brokers get to store what abandoned connections have left behind. */
const SETTLE_MS = 120_000
/** The records of this many calls are sampled for memory as soon as the producer has them. */
const SAMPLED_CALLS = 3

export async function runWriters(run: Run, program: ProgramOf<'write'>): Promise<void> {
  const names = await createTopics(
    run.cluster.client('admin'),
    program.writers.map((writer) => ({ ...writer, partitions: program.partitions })),
  )
  await run.sleep(1000)
  let checks: (() => Promise<void>)[] = []
  await run.measureMemory(async () => {
    checks = await Promise.all(program.writers.map((writer, index) => write(run, names[index]!, writer)))
  })
  await run.sleep(SETTLE_MS)
  for (const check of checks) await run.finish('check', check())
}

/** @returns The check of the stored records. */
async function write(run: Run, name: string, writer: Writer) {
  const { records, callRecords, acks, lingerMs, bufferBytesMax, requestTimeoutMs, fault } = writer
  const values = new Values(records)
  const options = { ...values.producerOptions, acks, idempotent: acks === 'all', lingerMs, bufferBytesMax }
  const client = run.client(name, { requestTimeoutMs })
  const producer = client.producer(options)
  const isAcknowledged = new Uint8Array(records.count)
  let nextIndex = 0
  const call = async () => {
    while (nextIndex < records.count) {
      const start = nextIndex
      nextIndex += callRecords
      const sent =
        callRecords === 1
          ? producer.send(values.slice(name, start, nextIndex)[0]!)
          : producer.sendAll(values.slice(name, start, nextIndex))
      if (start < SAMPLED_CALLS * callRecords) run.sampleMemory()
      await sent.then(
        () => isAcknowledged.fill(1, start, start + callRecords),
        () => run.add('failedCalls', name),
      )
    }
  }
  const startMs = run.nowMs
  const calls = Promise.all(Array.from({ length: writer.callsInFlight }, call))
  const closed = calls.then(() => client.close())
  await run.finish(name, Promise.race([closed, run.inject(() => name, fault)]))
  run.raise('durationMs', name, run.nowMs - startMs)

  return async () => {
    const isStored = new Uint8Array(records.count)
    const hashes: ReturnType<typeof createHash>[] = []
    await readStored(run.cluster.client('checker'), name, ({ partition, value }, index, highest) => {
      if (!values.matches(index, value)) run.add('corrupt', name)
      // Without idempotence, a retry may repeat a record.
      if (isStored[index] === 1 && acks === 'all') run.add('duplicated', name)
      if (isStored[index] === 0 && index < highest) run.add(acks === 'all' ? 'misordered' : 'overtaken', name)
      if (isStored[index] === 0) (hashes[partition] ??= createHash('sha256')).update(`${index},`)
      isStored[index] = 1
    })
    const missing = isAcknowledged.filter((flag, index) => flag > isStored[index]!).length
    if (acks !== 0) run.add('lost', name, missing)
    else if (fault === undefined) run.raise('droppedPercent', name, (100 * missing) / records.count)
    if (acks === 'all' && !isStored.includes(0))
      run.digests[name] = hashes.map((hash) => hash.digest('base64').slice(0, 8)).join()
  }
}

/** Creates each writer's topic and quota. @returns The writers' names. */
export async function createTopics(
  client: Client,
  writers: readonly { partitions: number; quotaRate: number | undefined }[],
): Promise<string[]> {
  const names = writers.map((_, index) => `writer-${index}`)
  const configs = { 'message.timestamp.type': 'LogAppendTime' }
  await client
    .admin()
    .createTopics(writers.map(({ partitions }, index) => ({ name: names[index]!, partitions, configs })))
  for (const [index, { quotaRate }] of writers.entries())
    if (quotaRate !== undefined)
      await client.admin().alterQuotas({ clientId: names[index] }, { producerByteRate: quotaRate })
  return names
}

/** Calls `visit` with each stored record, the index in its key, and the highest index before it in its partition. Closes the client. */
export async function readStored(
  client: Client,
  topic: string,
  visit: (record: ConsumerRecord, index: number, highest: number) => void,
): Promise<void> {
  const highest: number[] = []
  for await (const record of client.consumer({ topics: [topic], from: 'beginning', untilEnd: true })) {
    const index = Number(textOf(record.key))
    visit(record, index, highest[record.partition] ?? -1)
    highest[record.partition] = Math.max(index, highest[record.partition] ?? -1)
  }
  await client.close()
}
