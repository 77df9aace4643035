/**
 * Reads the committed records of one offset range from a live cluster. The consumer follows leader changes. Records that
 * retention deletes first are counted; any other gap is an error.
 */
import type { Client, Consumer, ConsumerRecord } from '../../src/index.ts'
import { codeOf, CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { listRanges } from '../offsets.ts'
import type { PartitionRange } from '../offsets.ts'
import { humanDuration } from '../terminal/format.ts'

export interface ReadChunk {
  readonly records: readonly ConsumerRecord[]
  /** Offsets that this chunk covers, including gaps. */
  readonly offsetCount: number
  /** Those of them that were deleted before they could be read. */
  readonly missedCount: number
}

export class PartitionReader {
  readonly #client: Client
  readonly #timeoutMs: number
  /** A consumer has connections of its own, so thousands of partitions share a few. */
  readonly #idle: Consumer[] = []

  /** @param timeoutMs - How long a partition may make no progress. */
  constructor(client: Client, timeoutMs: number) {
    this.#client = client
    this.#timeoutMs = timeoutMs
  }

  async *read(range: PartitionRange, signal: AbortSignal): AsyncGenerator<ReadChunk> {
    const consumer =
      this.#idle.pop() ?? this.#client.consumer({ isolation: 'read_committed', untilEnd: true })
    const { topic, partition, endOffset } = range
    let position = range.startOffset
    const advance = (offset: number, records: readonly ConsumerRecord[] | 'missed'): ReadChunk => {
      const offsetCount = Math.min(offset, endOffset) - position
      position += offsetCount
      if (records === 'missed') return { records: [], offsetCount, missedCount: offsetCount }
      return { records: records.filter((record) => record.offset < endOffset), offsetCount, missedCount: 0 }
    }
    const stall = new StallTimer(this.#timeoutMs, () => consumer.position(range))
    const either = AbortSignal.any([signal, stall.signal])
    try {
      while (position < endOffset) {
        consumer.assign([{ topic, partition, from: position }])
        try {
          stall.start()
          for await (const { records, nextOffset } of consumer.batches({ signal: either })) {
            stall.stop() // A slow disk is not a stalled partition.
            yield advance(nextOffset, records)
            if (position === endOffset) return
            stall.start()
          }
          yield advance(consumer.position(range) ?? position, [])
          if (position < endOffset) throw truncated(range, position)
        } catch (error) {
          stall.stop()
          if (stall.signal.aborted) throw stalled(range, this.#timeoutMs)
          if (codeOf(error) === 'CLIENT_LOG_TRUNCATED') throw truncated(range, position)
          if (codeOf(error) !== 'OFFSET_OUT_OF_RANGE') throw error
          const options = { signal, timeoutMs: this.#timeoutMs }
          const [current] = await listRanges(this.#client, [{ topic, partition }], options)
          if (current!.startOffset <= position) throw truncated(range, position)
          yield advance(current!.startOffset, 'missed')
        }
      }
    } finally {
      stall.stop()
      consumer.assign([])
      this.#idle.push(consumer)
    }
  }
}

/** Aborts when a position does not move. It can move without delivering a record, through aborted or compacted offsets. */
class StallTimer {
  readonly #controller = new AbortController()
  readonly signal = this.#controller.signal
  readonly #timeoutMs: number
  readonly #position: () => number | null
  #timer: NodeJS.Timeout | undefined

  constructor(timeoutMs: number, position: () => number | null) {
    this.#timeoutMs = timeoutMs
    this.#position = position
  }

  start(): void {
    const before = this.#position()
    const check = (): void => (this.#position() === before ? this.#controller.abort() : this.start())
    this.#timer = setTimeout(check, this.#timeoutMs)
  }

  stop(): void {
    clearTimeout(this.#timer)
  }
}

function stalled({ topic, partition }: PartitionRange, timeoutMs: number): CommandError {
  return new CommandError(
    EXIT.failed,
    `Cannot back up ${topic}-${partition}: no progress for ${humanDuration(timeoutMs)}`,
    'Check `millrace cluster health`, or raise --timeout',
  )
}

function truncated({ topic, partition }: PartitionRange, offset: number): CommandError {
  return new CommandError(
    EXIT.failed,
    `Cannot back up ${topic}-${partition} from offset ${offset}: the log was truncated or recreated during the backup`,
    'Run the backup again',
  )
}
