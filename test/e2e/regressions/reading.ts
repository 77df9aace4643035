/** Runs the programs that read a backlog beside a live topic, with a consumer, a group or a queue. */
import type { ConsumerRecord } from '../../../src/client/consumer/consumer-options.ts'
import { collectGarbage } from '../../support/held-memory.ts'
import { quotaPercent, type ProgramOf } from './programs.ts'
import { PHASE_MS, type Run } from './run.ts'
import { textOf, Values } from './values.ts'

type Reading = ProgramOf<'read'>

const TOPICS = ['backlog', 'live']
const FILL_BYTES = 16 * 1024 * 1024
const TASKS_MAX = 200
const POLL_MS = 100

export async function runReaders(run: Run, program: Reading): Promise<void> {
  const { records, live, liveCalls, workMs, handlerMs, quotaRate, reader } = program
  const values = { backlog: new Values(records), live: new Values(live) }
  const names = Array.from({ length: reader === 'consumer' ? 1 : program.members }, (_, at) => `reader-${at}`)
  const producer = (await prepare(run, program, values.backlog)).producer(values.live.producerOptions)
  const startMs = run.nowMs
  const callRecords = Math.ceil(live.count / liveCalls)
  const dueMs = (index: number) => (Math.floor(index / callRecords) * workMs) / liveCalls
  const tasks = new Tasks(program.signalUses)
  const seen = new Set<string>()
  const partitions = new Map<string, { handledMs: number; endOffset: number }>()

  let killedName: string | null = null
  // The fault hits the reader of the live topic. Two builds can assign it to different members.
  let liveName = names[0]!
  const handle = async (name: string, record: ConsumerRecord, signal: AbortSignal | null) => {
    // A killed reader's code still runs on the clock of this program, but its process would not.
    if (name === killedName) await new Promise(() => undefined)
    const { topic, partition, offset } = record
    const index = Number(textOf(record.key))
    const last = partitions.get(`${topic} ${partition}`) ?? { handledMs: startMs, endOffset: 0 }
    const sentMs = startMs + (topic === 'live' ? dueMs(index) : 0)
    run.raise('waitMs', topic, run.nowMs - Math.max(sentMs, last.handledMs))
    const endOffset = Math.max(last.endOffset, offset + 1)
    partitions.set(`${topic} ${partition}`, { handledMs: run.nowMs, endOffset })
    if (reader !== 'queue' && offset > last.endOffset) run.add('misordered', topic)
    if (!values[topic as keyof typeof values].matches(index, record.value)) run.add('corrupt', topic)
    seen.add(`${topic} ${index}`)
    if (topic === 'live') liveName = name
    handledCount++
    if (signal !== null) tasks.start(signal)
    if (handlerMs !== undefined) await run.sleep(handlerMs)
  }
  let handledCount = 0

  const start = (name: string) => {
    let bytes = 0
    const count = (size: number) => {
      // Each broker has its own quota, and throttles after it has responded.
      const rate = (quotaRate ?? Infinity) * program.brokers
      run.raise('quotaPercent', '', quotaPercent(bytes, rate, run.nowMs - startMs))
      bytes += size
    }
    const client = run.client(name, {}, count, 'reader')
    const { concurrency, prefetchBytesMax, partitionBytesMax } = program
    const source = { topics: TOPICS, from: 'beginning' } as const
    const options = { ...source, prefetchBytesMax, partitionBytesMax }
    const stopper = new AbortController()
    const { signal } = stopper
    const read = async () => {
      if (reader === 'consumer')
        for await (const record of client.consumer(options).records({ signal }))
          await handle(name, record, null)
      else
        await (
          reader === 'group'
            ? client.consumer({ ...options, group: 'readers' })
            : client.queue({ ...source, group: 'readers' })
        ).run((record, context) => handle(name, record, context.signal), { concurrency, signal })
    }
    const ended = read().catch(() => {
      if (!signal.aborted) run.add('failedCalls', name)
    })
    return async () => {
      if (program.stop === 'signal') stopper.abort()
      else await client.close()
      await ended
    }
  }

  const totalCount = records.count + live.count
  await run.measureMemory(async () => {
    const stops = names.map(start)
    void run
      .inject(() => liveName, program.fault)
      .then(() => {
        killedName = liveName
        tasks.forget()
        stops[names.indexOf(killedName)] = start('successor')
      })
    for (let index = 0; index < live.count; index += callRecords)
      void run
        .sleep(dueMs(index))
        .then(() => producer.sendAll(values.live.slice('live', index, index + callRecords)))
    for (let count = 1; count < program.collections; count++)
      void run.sleep((count * workMs) / program.collections).then(() => tasks.collect())
    while (seen.size < totalCount && run.nowMs < startMs + PHASE_MS) await run.sleep(POLL_MS)
    run.add('unfinished', 'records', totalCount - seen.size)
    run.raise('durationMs', '', run.nowMs - startMs)
    await run.sleep((handlerMs ?? 0) + POLL_MS)
    tasks.collect()
    await run.finish('stop', Promise.all(stops.map((stop) => stop())))
  })
  run.raise('repeatedPercent', '', (100 * (handledCount - seen.size)) / totalCount)
  for (const { use, isAborted } of tasks.started) if (!isAborted()) run.add('unabortedTasks', use)
}

/** Creates the topics and writes the backlog. @returns The writer's client. */
async function prepare(run: Run, { partitions, records, quotaRate }: Reading, values: Values) {
  const client = run.cluster.client('writer')
  await client.admin().createTopics([
    { name: 'backlog', partitions },
    { name: 'live', partitions: 1 },
  ])
  const producer = client.producer(values.producerOptions)
  const step = Math.ceil(FILL_BYTES / records.valueBytes)
  for (let start = 0; start < records.count; start += step)
    await producer.sendAll(values.slice('backlog', start, start + step))
  await producer.close()
  if (quotaRate !== undefined)
    await client.admin().alterQuotas({ clientId: null }, { consumerByteRate: quotaRate })
  await run.sleep(1000)
  return client
}

/** Work that handlers start and leave behind, and that their signal should abort when the reader stops. */
class Tasks {
  readonly started: { use: string; isAborted: () => boolean }[] = []
  readonly #uses: Reading['signalUses']
  /** Keeps each signal until the next planned collection, so that unplanned collections cannot change a result. */
  #pinned: AbortSignal[] = []
  #turn = 0

  constructor(uses: Reading['signalUses']) {
    this.#uses = uses
  }

  start(signal: AbortSignal): void {
    const use = this.#uses[this.#turn++ % this.#uses.length]
    if (use === undefined || signal.aborted || this.started.length >= TASKS_MAX) return
    this.#pinned.push(signal)
    const watched = use === 'combined' ? AbortSignal.any([signal, new AbortController().signal]) : signal
    const { listener, isAborted } = createFlag()
    if (use !== 'polled') watched.addEventListener('abort', listener)
    if (use === 'removed') watched.removeEventListener('abort', listener)
    else this.started.push({ use, isAborted: use === 'listener' ? isAborted : createPoll(watched) })
  }

  collect(): void {
    this.#pinned = []
    if (this.started.length > 0) collectGarbage()
  }

  /** The tasks of a killed process end with it. */
  forget(): void {
    this.started.length = 0
  }
}

/** These closures are made apart from `start`, so that they hold no signal by accident. */
function createFlag() {
  let isSet = false
  return { listener: () => void (isSet = true), isAborted: () => isSet }
}

function createPoll(signal: AbortSignal): () => boolean {
  return () => signal.aborted
}
