/**
 * Runs the programs whose producers send their own requests. They use real sockets and the real clock, because the simulator does not
 * model how a broker reads a socket. No result is a time, and a slow machine only lowers the share of a quota that gets used.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Env } from '../../../src/env/index.ts'
import type { TestBroker } from '../../../src/testing.ts'
import { quotaPercent, type ProgramOf } from './programs.ts'
import type { Load } from './run.ts'
import { Tally, type Results } from './verdict.ts'
import { createTopics, readStored } from './writing.ts'

type Raw = ProgramOf<'raw'>

const PRODUCE_VERSION = 9
/** The time that the broker gets, without quotas, to store what abandoned connections have left behind. */
const SETTLE_MS = 3000
const POLL_MS = 20
const BUFFER_BYTES = 1024 * 1024
const LIMITS = { timeoutMs: 60_000, messageBytesMax: BUFFER_BYTES, sendHighWaterBytes: BUFFER_BYTES }

export async function runRawWriters(load: Load, program: Raw): Promise<Results> {
  const tally = new Tally()
  const broker: TestBroker = await (await load('testing')).startBroker()
  const client = broker.client()
  const names = await createTopics(client, program.writers)
  const checks = await Promise.all(
    program.writers.map((writer, index) => write(load, broker, tally, program, names[index]!, writer)),
  )
  const quotaEndMs = Date.now()
  for (const clientId of names) await client.admin().alterQuotas({ clientId }, { producerByteRate: null })
  await sleep(SETTLE_MS)
  for (const check of checks) await check(quotaEndMs)
  await broker.close()
  return tally
}

/**
 * Each request has a higher key than all before it, so a retry after a timeout is a newer write than the abandoned one.
 *
 * @returns The check of the stored records.
 */
async function write(
  load: Load,
  broker: TestBroker,
  tally: Tally,
  program: Raw,
  name: string,
  writer: Raw['writers'][number],
) {
  const {
    requestBytes,
    requestsMax,
    partitions: partitionCount,
    acks,
    timeoutMs = Infinity,
    quotaRate,
  } = writer
  const { encodeRequest, decodeResponse } = await load('protocol')
  const { BatchBuilder } = await load('records/batch-builder')
  const { network }: Env = (await load('env/node/index')).nodeEnv({ logLevel: 'warn' })
  const value = Buffer.alloc(Math.floor(requestBytes / partitionCount), '.')
  let frameBytes = 0
  const encode = (index: number): Uint8Array[] => {
    const builder = new BatchBuilder()
    builder.append({ key: Buffer.from(String(index)), value, timestamp: Date.now() })
    const records = builder.seal()
    const partitionData = Array.from({ length: partitionCount }, (_, index) => ({ index, records }))
    const body = { transactionalId: null, acks, timeoutMs: 60_000, topicData: [{ name, partitionData }] }
    const frame: Uint8Array[] = encodeRequest('Produce', PRODUCE_VERSION, index, name, body)
    frameBytes = frame.reduce((sum, piece) => sum + piece.length, 0)
    return frame
  }
  const unseen = new Set<string>()
  const startMs = Date.now()
  const endMs = startMs + program.durationMs
  let sentCount = 0
  let flushedCount = 0
  let connectionCount = 0
  while (Date.now() < endMs && sentCount < requestsMax) {
    const connection = await network.connect(`tcp://${broker.bootstrap}`, LIMITS)
    connectionCount++
    const state = { inFlight: 0, progressMs: Date.now(), resumeMs: 0, isOpen: true, startCount: sentCount }
    const send = () => {
      while (state.isOpen && sentCount < requestsMax && Date.now() >= state.resumeMs) {
        if (state.inFlight >= writer.inFlightMax || connection.bufferedBytes > BUFFER_BYTES) return
        connection.send(encode(sentCount++))
        state.inFlight++
        if (acks === 0) state.progressMs = Date.now()
      }
    }
    connection.onClose = () => (state.isOpen = false)
    connection.onMessage = (frame) => {
      const { correlationId, body } = decodeResponse('Produce', PRODUCE_VERSION, frame)
      for (const { index, errorCode } of body.responses[0].partitionResponses)
        if (errorCode === 0) unseen.add(`${index} ${correlationId}`)
        else tally.add('failedCalls', name)
      state.inFlight--
      state.progressMs = Date.now()
      if (writer.obeysThrottle) state.resumeMs = Math.max(state.resumeMs, Date.now() + body.throttleTimeMs)
      send()
    }
    while (state.isOpen && Date.now() < endMs && Date.now() - state.progressMs < timeoutMs) {
      // Without responses, the limit on requests in flight becomes one on their rate.
      if (acks === 0) state.inFlight = 0
      send()
      await sleep(POLL_MS)
    }
    if (acks === 0 && writer.ending === 'close' && connection.bufferedBytes === 0)
      flushedCount += sentCount - state.startCount
    state.isOpen = false
    connection.close(writer.ending === 'reset' ? 'abandoned' : undefined)
    await sleep(writer.reconnectMs)
  }

  return async (quotaEndMs: number) => {
    let storedCount = 0
    await readStored(broker.client(), name, (record, index, highest) => {
      if (!value.equals(record.value!)) tally.add('corrupt', name)
      unseen.delete(`${record.partition} ${index}`)
      if (record.partition !== 0) return
      // How many there are depends on timing.
      if (index < highest) tally.raise('overtaken', name, 1)
      // A broker throttles after it has appended, so each connection gets one request beyond the quota.
      const bytes = (++storedCount - connectionCount) * frameBytes
      if (quotaRate !== undefined && record.timestamp < quotaEndMs)
        tally.raise('quotaPercent', name, quotaPercent(bytes, quotaRate, record.timestamp - startMs))
    })
    tally.add('lost', name, unseen.size)
    if (flushedCount > 0)
      tally.raise('droppedPercent', name, (100 * (flushedCount - storedCount)) / sentCount)
  }
}
