/** Copies records that a consumer cannot deserialize or process to a dead-letter topic. */
import { isOffsetCondition } from '../../records/append-conditions.ts'
import { ClientError, isTooLarge, toError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { warnIfCompacted } from '../dead-letter-warnings.ts'
import { Producer } from '../producer/producer.ts'
import type { HeadersInput } from '../producer/producer-options.ts'
import type { ConsumerRecord } from './consumer-options.ts'

/**
 * The maximum length of the error message in a dead letter's header. A message may quote the whole record, and the copy
 * must still fit into the dead-letter topic.
 */
const MESSAGE_LENGTH_MAX = 500

const STACK_HEADER = 'millrace.error.stack'

type Compression = 'none' | 'gzip'

/** Why a record becomes a dead letter. */
export interface CopyCause {
  readonly reason: string
  /** The stack trace of the handler's error. Empty if there is none. */
  readonly stack: string
}

export class DeadLetterWriter {
  readonly #cluster: Cluster
  readonly #producers = new Map<Compression, Producer>()
  readonly #checkedTopics = new Set<string>()
  #isClosed = false

  constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  /**
   * Copies a record to the dead-letter topic. Resolves with null once the copy is acknowledged, or with the error if it
   * failed.
   */
  async copy(
    record: ConsumerRecord,
    { reason, stack }: CopyCause,
    deadLetterTopic: string,
  ): Promise<ClientError | null> {
    const { topic, partition, offset, key, value } = record
    try {
      // The copy gets a new timestamp. With the original one, retention could delete the copy at once.
      const send = async (compression: Compression, kept = stack): Promise<void> => {
        const copy = { topic: deadLetterTopic, key, value, headers: headersOf(record, reason, kept) }
        try {
          await this.#producer(compression).send(copy)
        } catch (error) {
          if (kept === '' || !isTooLarge(error)) throw error
          await send(compression, '')
        }
      }
      try {
        await send('none')
      } catch (error) {
        // Retry an oversized copy with gzip. The original may have fit into its topic only because it was compressed.
        if (!isTooLarge(error)) throw error
        await send('gzip')
      }
      this.#cluster.monitor.counters.consumer.deadLetterRecords++
      if (!this.#checkedTopics.has(deadLetterTopic)) {
        this.#checkedTopics.add(deadLetterTopic)
        void warnIfCompacted(this.#cluster, deadLetterTopic)
      }
      return null
    } catch (cause) {
      const { code, retriable } =
        cause instanceof ClientError ? cause : ({ code: 'CLIENT_BAD_FORMAT', retriable: false } as const)
      const message = `Cannot copy the record at offset ${offset} of ${topic}-${partition} to dead-letter topic '${deadLetterTopic}': ${toError(cause).message}`
      return new ClientError(code, message, { cause, retriable, topic, partition, offset })
    }
  }

  /** Aborts the pending copies. Their records were not skipped, so the next consumer reads and copies them again. */
  close(): void {
    this.#isClosed = true
    for (const producer of this.#producers.values()) void producer.abort()
  }

  #producer(compression: Compression): Producer {
    if (this.#isClosed) throw new ClientError('CLIENT_CLOSED', 'the consumer is closed')
    const producer =
      this.#producers.get(compression) ?? new Producer(this.#cluster, { compression }, () => undefined)
    this.#producers.set(compression, producer)
    return producer
  }
}

function headersOf(record: ConsumerRecord, reason: string, stack: string): HeadersInput {
  return [
    ...record.headers
      .filter(({ key }) => !isOffsetCondition(key) && key !== STACK_HEADER)
      .map(({ key, value }) => [key, value] as const),
    ['millrace.error.topic', record.topic],
    ['millrace.error.partition', String(record.partition)],
    ['millrace.error.offset', String(record.offset)],
    ['millrace.error.timestamp', String(record.timestamp)],
    ['millrace.error.message', reason.slice(0, MESSAGE_LENGTH_MAX)],
    ...(stack === '' ? [] : [[STACK_HEADER, stack] as const]),
  ]
}
