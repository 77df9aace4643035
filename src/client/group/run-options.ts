/**
 * The options of a group's `run`, and their defaults. The names match those of a work queue (`client.queue()`), but
 * some defaults differ, such as `drainTimeoutMs` and `handlerGraceMs`.
 */
import type { BackoffOptions } from '../../base/backoff.ts'
import type { Logger } from '../../env/index.ts'
import { show } from '../check-options.ts'
import { ClientError } from '../client-error.ts'
import { wholeNumber } from '../client-options.ts'
import type { RecordBytes } from '../consumed-bytes.ts'
import type { ConsumerRecord } from '../consumer/consumer-options.ts'
import type { ReadOptions } from '../consumer/consumer.ts'
import type { Unchecked } from '../unchecked.ts'

/** A record whose handler has failed. */
export interface FailedRecord<K = RecordBytes | null, V = RecordBytes | null> extends ConsumerRecord<K, V> {
  /**
   * The number of the failed attempt, from 1. The count restarts when the partition is reassigned, unless the member
   * lost it through a handler timeout.
   */
  readonly deliveryCount: number
}

/**
 * Options of `GroupConsumer.run`. Aborting the signal makes `run` resolve.
 *
 * The "retry options" are `deliveryLimit`, `retryBackoffMs`, `retryBackoffMaxMs`, `deadLetterTopic` and `onError`. If
 * any of them is set, a failed record is retried while the other partitions continue. Otherwise the first failure makes
 * `run` reject.
 */
export interface RunOptions<K = Unchecked, V = Unchecked> extends ReadOptions {
  /** How many partitions have their records handled at the same time. Default 8. */
  readonly concurrency?: number | undefined
  /**
   * The maximum number of attempts for each record. After the last one, the record goes to `deadLetterTopic`. Without
   * that topic, `run` rejects, and the partition's position stays at the record. Default 10 with a dead-letter topic,
   * and `Infinity` without.
   */
  readonly deliveryLimit?: number | undefined
  /** The delay before the first retry, in ms. It doubles with each attempt. Default 1,000. */
  readonly retryBackoffMs?: number | undefined
  /** The longest delay before a retry, in ms. Default 300,000. */
  readonly retryBackoffMaxMs?: number | undefined
  /**
   * Receives a copy of each record that reaches `deliveryLimit` or whose handler throws a `RejectError`. The partition continues
   * only after the copy is stored.
   */
  readonly deadLetterTopic?: string | undefined
  /** Called when a handler throws, or a dead letter cannot be stored. It is not awaited. Default: log a warning. */
  readonly onError?: ((error: Error, record: FailedRecord<K, V>) => void) | undefined
  /**
   * How long `close()` or an aborted `run` waits for running handlers, in ms. The records of unfinished handlers are
   * delivered again.
   *
   * By default, an aborted `run` waits without a limit, and `close()` waits 5,000 ms. In a runtime that cannot inspect
   * async stack traces, `close()` waits 1,000 ms instead. Both defaults of `close()` are capped at half of the client's
   * `closeTimeoutMs`.
   */
  readonly drainTimeoutMs?: number | undefined
  /**
   * How long the member waits for a handler that has exceeded `handlerTimeoutMs`, in ms. The member leaves its group at
   * that timeout. After this extra time, it rejoins even if the handler is still running. The handler may then overlap
   * with the retry of its record and with later records. Default 5,000 with retry options, and `Infinity` without.
   */
  readonly handlerGraceMs?: number | undefined
}

export interface RetryConfig<K, V> extends Pick<RunOptions<K, V>, 'deliveryLimit' | 'onError'> {
  readonly backoff: BackoffOptions
  readonly deadLetterTopic: string | null
}

export interface GroupRunConfig<K, V> {
  readonly concurrency: number
  readonly drainTimeoutMs: number | null
  readonly handlerGraceMs: number
  /** The retry settings; null if the first failure ends the run. */
  readonly retry: RetryConfig<K, V> | null
}

const OPTIONS = {
  concurrency: true,
  signal: true,
  deliveryLimit: true,
  retryBackoffMs: true,
  retryBackoffMaxMs: true,
  deadLetterTopic: true,
  onError: true,
  drainTimeoutMs: true,
  handlerGraceMs: true,
} as const satisfies Record<keyof RunOptions, true>

/**
 * Validates the options of `run` and applies the defaults. Unknown options cause only a warning, because an error would
 * break existing programs that pass extra properties.
 *
 * @throws {ClientError} `CLIENT_BAD_ARGUMENT`.
 */
export function groupRunConfig<K, V>(options: RunOptions<K, V>, logger: Logger): GroupRunConfig<K, V> {
  for (const [option, value] of Object.entries(options)) {
    if (value === undefined || Object.hasOwn(OPTIONS, option)) continue
    logger.warn(
      `Cannot use the option '${option}' of run: it is unknown, expected ${Object.keys(OPTIONS).join(', ')}`,
      {
        event: 'client.unknown_option',
        option,
      },
    )
  }
  const retry = retryConfig(options)
  const { handlerGraceMs = retry === null ? Infinity : 5_000 } = options
  return {
    concurrency: wholeNumber('concurrency', options.concurrency ?? 8, 1),
    drainTimeoutMs: drainTimeoutOf(options),
    handlerGraceMs: handlerGraceMs === Infinity ? Infinity : wholeNumber('handlerGraceMs', handlerGraceMs, 0),
    retry,
  }
}

export function drainTimeoutOf({ drainTimeoutMs }: Pick<RunOptions, 'drainTimeoutMs'>): number | null {
  return drainTimeoutMs === undefined ? null : wholeNumber('drainTimeoutMs', drainTimeoutMs, 0)
}

function retryConfig<K, V>(options: RunOptions<K, V>): RetryConfig<K, V> | null {
  const { deliveryLimit, retryBackoffMs, retryBackoffMaxMs, deadLetterTopic, onError } = options
  const given = [deliveryLimit, retryBackoffMs, retryBackoffMaxMs, deadLetterTopic, onError]
  if (given.every((value) => value === undefined)) return null
  if (onError !== undefined && typeof onError !== 'function')
    throw new ClientError('CLIENT_BAD_ARGUMENT', `Cannot use onError: ${show(onError)}, expected a function`)
  if (deadLetterTopic !== undefined && typeof deadLetterTopic !== 'string') {
    const message = `Cannot use deadLetterTopic: ${show(deadLetterTopic)}, expected a name`
    throw new ClientError('CLIENT_BAD_ARGUMENT', message)
  }
  return {
    deliveryLimit:
      deliveryLimit === undefined || deliveryLimit === Infinity
        ? deliveryLimit
        : wholeNumber('deliveryLimit', deliveryLimit, 1),
    backoff: {
      initialMs: wholeNumber('retryBackoffMs', retryBackoffMs ?? 1_000, 0),
      maxMs: wholeNumber('retryBackoffMaxMs', retryBackoffMaxMs ?? 300_000, 0),
    },
    // An empty string means no dead-letter topic, as in a queue's settings.
    deadLetterTopic: deadLetterTopic === '' ? null : (deadLetterTopic ?? null),
    onError,
  }
}
