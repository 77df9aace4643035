/**
 * The load generator for reading: teams of consumers on one topic. Every team reads every record once. Its members divide the
 * partitions, as a consumer group or by direct assignment. Data plane.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client, Consumer, ConsumerRecord, GroupConsumer } from '../../src/index.ts'
import type { Meter } from './meter.ts'

export interface Team {
  /** Null: partitions are assigned directly. */
  readonly group: string | null
  /** One per member. */
  readonly clients: readonly Client[]
  /** Without a group. Default: the consumer's. */
  readonly isolation?: 'read_uncommitted' | 'read_committed'
}

/** By partition. `endOffset` is `Infinity` to follow the partition. */
export interface ReadRange {
  readonly startOffset: number
  readonly endOffset: number
}

/** A measurement that cannot finish although no request failed. */
export class StalledError extends Error {
  override readonly name = 'StalledError'
  readonly code = 'BENCH_STALLED'
}

const JOIN_MS_MAX = 90_000
const STALL_MS_MAX = 30_000
const POLL_MS = 20

interface Member {
  readonly consumer: Consumer | GroupConsumer
  /** The team's next offset, by partition. */
  readonly positions: number[]
  /** Starts fetching. Until then a member reads nothing ahead, which would not be timed. */
  readonly begin: () => void
}

export class Readers {
  readonly #topic: string
  readonly #ranges: readonly ReadRange[]
  readonly #members: Member[] = []
  /** Partitions that are not at their end, summed over the teams. */
  #unfinishedCount: number
  #hasBegun = false
  readonly teamCount: number

  private constructor(teams: readonly Team[], topic: string, ranges: readonly ReadRange[]) {
    this.#topic = topic
    this.#ranges = ranges
    this.teamCount = teams.length
    this.#unfinishedCount =
      teams.length * ranges.filter(({ startOffset, endOffset }) => startOffset < endOffset).length
  }

  /** Resolves when every group has divided the partitions evenly. */
  static async open(
    teams: readonly Team[],
    topic: string,
    ranges: readonly ReadRange[],
    signal: AbortSignal,
  ): Promise<Readers> {
    const readers = new Readers(teams, topic, ranges)
    try {
      await Promise.all(teams.map((team) => readers.#addTeam(team, signal)))
      return readers
    } catch (error) {
      await readers.close()
      throw error
    }
  }

  /** Reads to the end of the ranges, or until about `records` per team are read or `durationMs` has passed. */
  async readBacklog(
    { records, durationMs }: { readonly records: number; readonly durationMs: number },
    meter: Meter,
    signal: AbortSignal,
  ): Promise<void> {
    meter.start()
    const count = (batch: readonly ConsumerRecord[]): void => {
      let bytes = 0
      for (const { value } of batch) bytes += value?.length ?? 0
      meter.add(batch.length, bytes)
    }
    const isDone = (): boolean =>
      this.#unfinishedCount === 0 ||
      meter.records >= records * this.teamCount ||
      meter.elapsedMs >= durationMs
    await this.read(count, isDone, signal)
  }

  /**
   * Delivers records until `isDone`, which is called after each batch and at intervals. A later call continues.
   *
   * @throws {StalledError} If nothing arrives for 30 s.
   */
  async read(
    onRecords: (records: readonly ConsumerRecord[]) => void,
    isDone: () => boolean,
    signal: AbortSignal,
  ): Promise<void> {
    signal.throwIfAborted()
    if (!this.#hasBegun) {
      this.#hasBegun = true
      for (const { begin } of this.#members) begin()
    }
    let lastBatchMs = performance.now()
    let finish = (): void => undefined
    let fail: (error: unknown) => void = () => undefined
    const finished = new Promise<void>((resolve, reject) => ([finish, fail] = [resolve, reject]))
    // A controller each: one signal with a thousand listeners would cost more than the reading.
    const loops = this.#members.map((member) => {
      const stop = new AbortController()
      const run = async (): Promise<void> => {
        for await (const { partition, records, nextOffset } of member.consumer.batches({
          signal: stop.signal,
        })) {
          const endOffset = this.#ranges[partition]?.endOffset ?? 0
          onRecords(nextOffset <= endOffset ? records : records.filter(({ offset }) => offset < endOffset))
          this.#advance(member, partition, nextOffset)
          lastBatchMs = performance.now()
          if (isDone()) finish()
        }
      }
      return { stop, ended: run().catch(fail) }
    })
    const timer = setInterval(() => {
      this.#skipMarkers()
      if (signal.aborted) fail(signal.reason)
      else if (isDone()) finish()
      else if (performance.now() - lastBatchMs > STALL_MS_MAX)
        fail(
          new StalledError(
            `Cannot read topic '${this.#topic}': no record arrived for ${STALL_MS_MAX / 1e3} s`,
          ),
        )
    }, POLL_MS)
    try {
      await finished
    } finally {
      clearInterval(timer)
      for (const { stop } of loops) stop.abort()
      await Promise.all(loops.map(({ ended }) => ended))
    }
  }

  async close(): Promise<void> {
    await Promise.allSettled(this.#members.map(({ consumer }) => consumer.close()))
  }

  async #addTeam(
    { group, clients, isolation = 'read_uncommitted' }: Team,
    signal: AbortSignal,
  ): Promise<void> {
    const topic = this.#topic
    const positions = this.#ranges.map(({ startOffset }) => startOffset)
    if (group === null) {
      for (const [index, client] of clients.entries()) {
        const own = positions
          .map((from, partition) => ({ topic, partition, from }))
          .filter(({ partition }) => partition % clients.length === index)
        const consumer = client.consumer({ onOutOfRange: 'beginning', isolation })
        this.#members.push({ consumer, positions, begin: () => consumer.assign(own) })
      }
      return
    }
    const consumers = clients.map((client) => {
      const consumer: GroupConsumer = client.consumer({
        group,
        topics: [topic],
        from: 'end',
        isolation,
        onOutOfRange: 'beginning',
        onAssigned: (partitions) => {
          if (!this.#hasBegun) consumer.pause(partitions)
          for (const each of partitions) consumer.seek(each, positions[each.partition] ?? 'end')
        },
      })
      this.#members.push({ consumer, positions, begin: () => consumer.resume() })
      return consumer
    })
    const deadlineMs = performance.now() + JOIN_MS_MAX
    for (const consumer of consumers) await consumer.ready({ signal: AbortSignal.any([signal]) })
    for (;;) {
      const counts = consumers.map(({ assignment }) => assignment.length)
      const isComplete = counts.reduce((sum, count) => sum + count) >= positions.length
      if (isComplete && Math.max(...counts) - Math.min(...counts) <= 1) return
      if (performance.now() > deadlineMs)
        throw new StalledError(
          `Cannot join group '${group}': its partitions were not assigned within ${JOIN_MS_MAX / 1e3} s`,
        )
      await sleep(POLL_MS)
      signal.throwIfAborted()
    }
  }

  #advance({ positions }: Member, partition: number, nextOffset: number): void {
    const position = positions[partition]
    if (position === undefined || nextOffset <= position) return
    const { endOffset } = this.#ranges[partition]!
    if (position < endOffset && nextOffset >= endOffset) this.#unfinishedCount--
    positions[partition] = nextOffset
  }

  /** A partition can end in transaction markers or compacted records, which no batch delivers. */
  #skipMarkers(): void {
    if (this.#ranges[0]?.endOffset === Infinity) return
    for (const member of this.#members) {
      if (member.consumer.isClosed) continue // Its loop reports why.
      for (const each of member.consumer.assignment)
        this.#advance(member, each.partition, member.consumer.position(each) ?? 0)
    }
  }
}
