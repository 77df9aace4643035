/**
 * Sustained load on RabbitMQ Streams: one connection publishes to the leader, and another reads there
 * meanwhile. Latency ends at the reader.
 */
import { Histogram } from '../core/histogram.ts'
import { Pace } from '../core/pace.ts'
import { patternedBytes } from '../core/pattern.ts'
import type { Outcome, WriteLoad } from '../load/generator.ts'
import { timed } from '../usage.ts'
import { FROM, PUBLISHER, RabbitConnection } from './rabbitmq-connection.ts'
import { encodeEntry, encodePublish, readConfirm, readDelivery } from './rabbitmq-frames.ts'
import { awaitReplicas, framesOf } from './rabbitmq-streams.ts'
import { REPLICAS } from './system.ts'

export interface RabbitStream {
  /** Of any server, on the loopback. */
  readonly port: number
  readonly stream: string
  /** The stream keeps at least this much. */
  readonly retainedBytes: number
  readonly load: WriteLoad
}

/** As in the franz-go generator. */
const LAG_BYTES_MAX = 32 * 2 ** 20
/** RabbitMQ deletes when it rolls a segment, and keeps the segments that fit its limit: two, of this many. */
const SEGMENTS_MAX = 3

export async function rabbitmqSustainedLoad({ port, stream, retainedBytes, load }: RabbitStream): Promise<{
  run(durationMs: number): Promise<Outcome>
  firstOffset(): Promise<number>
  remove(): Promise<void>
}> {
  const admin = await RabbitConnection.open(port)
  await admin.create(stream, {
    'initial-cluster-size': String(REPLICAS),
    'queue-leader-locator': 'client-local',
    'stream-max-segment-size-bytes': String(retainedBytes),
    'max-length-bytes': String(SEGMENTS_MAX * retainedBytes),
  })
  const leaderPort = await awaitReplicas(admin, stream)
  const [writer, reader] = [await RabbitConnection.open(leaderPort), await RabbitConnection.open(leaderPort)]
  await writer.declarePublisher(stream)
  let onDelivery: (body: Buffer) => void = () => undefined
  await reader.subscribe(stream, FROM.next, (body) => onDelivery(body))
  const frames = load.ratePerSecond === null ? framesOf(load.recordBytes) : [singleFrame(load.recordBytes)]
  const counts = { sent: 0, confirmed: 0, read: 0 }

  const run = async (durationMs: number): Promise<Outcome> => {
    const sentBefore = counts.sent
    const latency = new Histogram()
    const unread: {
      readonly endOffset: number
      readonly sinceMs: number
      readonly records: number
    }[] = []
    const send = (index: number, sinceMs: number): void => {
      const { bytes, records } = frames[index % frames.length]!
      counts.sent += records
      unread.push({ endOffset: counts.sent, sinceMs, records })
      writer.write(bytes)
    }
    let wake = (): void => undefined
    let failure: Error | null = null
    const until = async (isDone: () => boolean): Promise<void> => {
      while (failure === null && !isDone()) await new Promise<void>((resolve) => (wake = resolve))
      if (failure !== null) throw failure
    }
    writer.onError = reader.onError = (error) => {
      failure = error
      wake()
    }
    writer.onConfirm = (body) => {
      readConfirm(body, (records) => (counts.confirmed += records))
      wake()
    }
    onDelivery = (body) => {
      const { firstOffset, records } = readDelivery(body, () => undefined)
      if (firstOffset !== counts.read)
        throw new Error(
          `Cannot read from RabbitMQ: it delivered offset ${firstOffset}, expected ${counts.read}`,
        )
      counts.read += records
      while ((unread[0]?.endOffset ?? Infinity) <= counts.read) {
        const frame = unread.shift()!
        latency.recordMs(performance.now() - frame.sinceMs, frame.records)
      }
      wake()
    }
    const hasRoom = (): boolean =>
      (counts.sent - counts.confirmed) * load.recordBytes < load.inFlightBytes &&
      (counts.sent - counts.read) * load.recordBytes < LAG_BYTES_MAX
    const { ratePerSecond } = load
    const pace = ratePerSecond === null ? null : await Pace.start(ratePerSecond)
    const cost = await timed(async () => {
      if (pace !== null)
        await pace.run(Math.ceil((ratePerSecond! * durationMs) / 1e3), (index) =>
          send(index, pace.dueMs(index)),
        )
      else
        for (let index = 0, endMs = performance.now() + durationMs; performance.now() < endMs; index++) {
          await until(hasRoom)
          send(index, performance.now())
        }
      await until(() => counts.confirmed === counts.sent && counts.read === counts.sent)
    })
    const records = counts.sent - sentBefore
    return { ...cost, records, bytes: records * load.recordBytes, latency: latency.toData() }
  }

  return {
    run,
    firstOffset: async () => (counts.sent === 0 ? 0 : readFirstOffset(leaderPort, stream)),
    remove: async () => {
      writer.close()
      reader.close()
      await admin.delete(stream)
    },
  }
}

/** An entry's ID is the number of its records. */
function singleFrame(recordBytes: number): { bytes: Buffer; records: number } {
  const entry = encodeEntry([patternedBytes(recordBytes)], false)
  return { bytes: encodePublish(PUBLISHER, [{ id: 1, entry }]), records: 1 }
}

/** The stream must not be empty. */
async function readFirstOffset(port: number, stream: string): Promise<number> {
  const connection = await RabbitConnection.open(port)
  return new Promise<number>((resolve, reject) => {
    connection.onError = reject
    connection
      .subscribe(stream, FROM.first, (body) => resolve(readDelivery(body, () => undefined).firstOffset))
      .catch(reject)
  }).finally(() => connection.close())
}
