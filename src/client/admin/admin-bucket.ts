/** Restore points, and restores from the bucket. */
import { pause } from '../backoff.ts'
import { brokerError } from '../client-error.ts'
import { errorCode } from '../../protocol/errors.ts'
import type { TopicPartition } from '../cluster/topic-info.ts'
import type { AdminRequests } from './admin-requests.ts'
import type { AdminOptions } from './admin-types.ts'

const POLL_MS = 100
/** A restore may first watch the previous owner's heartbeat, and then creates every log. */
const RESTORE_TIMEOUT_MS = 120_000

export interface BucketRestoreOptions extends AdminOptions {
  /** Default: the whole cluster, with its configs, users, ACLs, quotas and internal topics. */
  readonly topics?: readonly string[] | undefined
  /** Put before the name of each of `topics`. */
  readonly prefix?: string | undefined
  /** Fails unless the brokers use this bucket. */
  readonly url?: string | undefined
  /** Default: as saved. */
  readonly replicationFactor?: number | undefined
  /** Whether group positions are restored. Default true. */
  readonly groups?: boolean | undefined
  /** Takes the bucket from a running cluster, replaces existing internal topics, and accepts lost manifests. */
  readonly force?: boolean | undefined
  readonly validateOnly?: boolean | undefined
}

export interface BucketRestoreResult {
  readonly url: string
  /** The time of the restore point. Everything that was committed before it is restored. */
  readonly timestampMs: number
  readonly topics: readonly {
    readonly name: string
    readonly isInternal: boolean
    /** False if the bucket has none of its records. Its partitions then continue empty. */
    readonly isCopied: boolean
    readonly partitions: readonly {
      readonly startOffset: number
      readonly endOffset: number
      readonly sizeBytes: number
      /** The largest record timestamp, or null. */
      readonly newestTimestampMs: number | null
    }[]
  }[]
  readonly userCount: number
  readonly aclCount: number
  /** Listed for single topics only. */
  readonly positions: readonly (TopicPartition & {
    readonly groupId: string
    readonly offset: number
    readonly metadata: string
  })[]
  /** What was not restored as expected. */
  readonly notes: readonly string[]
}

export async function createRestorePoint(
  requests: AdminRequests,
  options: AdminOptions,
): Promise<{ readonly timestampMs: number }> {
  const attempted = 'Cannot create a restore point'
  const { clock } = requests.cluster.ports
  const deadlineMs = clock.monotonicMs() + requests.timeoutMs(options)
  for (let sinceMs = -1; ;) {
    const request = { sinceMs }
    const response = await requests.ask('CreateRestorePoint', attempted, options, () => request)
    const isRetriable = response.errorCode === errorCode('REQUEST_TIMED_OUT')
    if (response.errorCode !== 0 && !isRetriable)
      throw brokerError(attempted, response.errorCode, response.errorMessage)
    sinceMs = response.sinceMs
    if (!isRetriable && response.timestampMs >= sinceMs) return { timestampMs: response.timestampMs }
    if (clock.monotonicMs() >= deadlineMs)
      throw brokerError(
        attempted,
        errorCode('REQUEST_TIMED_OUT'),
        response.problem ?? 'the uploads are still in progress',
      )
    await pause(clock, POLL_MS, attempted, options.signal)
  }
}

export async function restoreFromBucket(
  requests: AdminRequests,
  options: BucketRestoreOptions,
): Promise<BucketRestoreResult> {
  const attempted = 'Cannot restore from the bucket'
  const call = { ...options, timeoutMs: options.timeoutMs ?? RESTORE_TIMEOUT_MS }
  const {
    errorCode: code,
    errorMessage,
    ...result
  } = await requests.change('RestoreFromBucket', attempted, call, (timeoutMs) => ({
    url: options.url ?? '',
    topics: options.topics ?? null,
    prefix: options.prefix ?? '',
    replicationFactor: options.replicationFactor ?? -1,
    withGroups: options.groups ?? true,
    isForced: options.force ?? false,
    validateOnly: options.validateOnly ?? false,
    timeoutMs,
  }))
  // The broker's message says more exactly what it attempted.
  if (code !== 0)
    throw brokerError(/^Cannot .*?(?=: )/.exec(errorMessage ?? '')?.[0] ?? attempted, code, errorMessage)
  const topics = result.topics.map((topic) => ({
    ...topic,
    partitions: topic.partitions.map((each) => ({
      ...each,
      newestTimestampMs: each.newestTimestampMs < 0 ? null : each.newestTimestampMs,
    })),
  }))
  return { ...result, topics }
}
