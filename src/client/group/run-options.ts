/**
 * The options of a group's `run`, and their defaults. The names match those of a work queue (`client.queue()`), but
 * some defaults differ, such as `drainTimeoutMs` and `handlerGraceMs`.
 */
import type { BackoffOptions } from '../../base/backoff.ts'
import { checkOptions, flag, show } from '../check-options.ts'
import { ClientError } from '../client-error.ts'
import { wholeNumber } from '../client-options.ts'
import type { RecordBytes } from '../consumed-bytes.ts'
import type { ConsumerRecord } from '../consumer/consumer-options.ts'
import type { ReadOptions } from '../consumer/consumer.ts'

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
export interface RunOptions<K = unknown, V = unknown> extends ReadOptions {
  /**
   * How many partitions have their records handled at the same time. With `orderByKey`, how many records are handled, or
   * wait for a retry, at the same time. Default 8.
   */
  readonly concurrency?: number | undefined
  /**
   * Keeps the order only among the records of one key and partition. Other keys, and records without a key, are handled
   * at the same time. No commit passes an unfinished record. Default false.
   */
  readonly orderByKey?: boolean | undefined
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
   *
   * The handlers' signals abort 1,000 ms before that wait ends, or halfway through a wait of under 2,000 ms, and at the latest
   * 10,000 ms after the stop. Without a limit on the wait, they abort after 7,000 ms.
   */
  readonly drainTimeoutMs?: number | undefined
  /**
   * How long the member waits for a handler that has exceeded `handlerTimeoutMs`, in ms. The member leaves its group at
   * that timeout, unless a run with `orderByKey` and retry options has other work under way. After this extra time, it rejoins even if the handler is still running. The handler may then overlap
   * with the retry of its record and with later records. Default 5,000 with retry options, and `Infinity` without.
   */
  readonly handlerGraceMs?: number | undefined
}

/**
 * Options of `GroupConsumer.runBatches`. The options that it shares with `run` apply to a batch as they do to a record,
 * and `onError` receives the first record of a failed batch.
 */
export interface RunBatchesOptions<K = unknown, V = unknown> extends Omit<
  RunOptions<K, V>,
  'concurrency' | 'orderByKey'
> {
  /** The maximum number of records in a batch. Default 1,000. */
  readonly recordsMax?: number | undefined
  /** How long the first record of a batch waits for the batch to fill, in ms. Default 0. */
  readonly lingerMs?: number | undefined
}

export interface BatchConfig {
  readonly recordsMax: number
  readonly lingerMs: number
}

export interface RetryConfig<K, V> extends Pick<RunOptions<K, V>, 'deliveryLimit' | 'onError'> {
  readonly backoff: BackoffOptions
  readonly deadLetterTopic: string | null
}

export interface GroupRunConfig<K, V> {
  readonly concurrency: number
  readonly ordersByKey: boolean
  readonly drainTimeoutMs: number | null
  readonly handlerGraceMs: number
  /** The retry settings; null if the first failure ends the run. */
  readonly retry: RetryConfig<K, V> | null
}

const SHARED_OPTIONS = {
  signal: true,
  deliveryLimit: true,
  retryBackoffMs: true,
  retryBackoffMaxMs: true,
  deadLetterTopic: true,
  onError: true,
  drainTimeoutMs: true,
  handlerGraceMs: true,
} as const

const RUN_OPTIONS: Record<keyof RunOptions, true> = { concurrency: true, orderByKey: true, ...SHARED_OPTIONS }
const BATCH_OPTIONS: Record<keyof RunBatchesOptions, true> = {
  recordsMax: true,
  lingerMs: true,
  ...SHARED_OPTIONS,
}

/**
 * Validates the options of `run` and applies the defaults.
 *
 * @throws {ClientError} `CLIENT_BAD_ARGUMENT`.
 */
export function groupRunConfig<K, V>(options: RunOptions<K, V>): GroupRunConfig<K, V> {
  checkOptions('the options of run', options, RUN_OPTIONS)
  return {
    ...sharedConfig(options),
    concurrency: wholeNumber('concurrency', options.concurrency ?? 8, 1),
    ordersByKey: flag('orderByKey', options.orderByKey ?? false),
  }
}

/** As `groupRunConfig`, for `runBatches`. */
export function batchRunConfig<K, V>(options: RunBatchesOptions<K, V>): GroupRunConfig<K, V> & BatchConfig {
  checkOptions('the options of runBatches', options, BATCH_OPTIONS)
  return {
    ...sharedConfig(options),
    concurrency: 1,
    ordersByKey: false,
    recordsMax: wholeNumber('recordsMax', options.recordsMax ?? 1_000, 1),
    lingerMs: wholeNumber('lingerMs', options.lingerMs ?? 0, 0),
  }
}

function sharedConfig<K, V>(
  options: RunOptions<K, V>,
): Omit<GroupRunConfig<K, V>, 'concurrency' | 'ordersByKey'> {
  const retry = retryConfig(options)
  const { handlerGraceMs = retry === null ? Infinity : 5_000 } = options
  return {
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
