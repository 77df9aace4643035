/**
 * The context that the state machine of one shard may use. A shard is one partition of an internal topic, in one leader epoch.
 * The runtime on the partition's leader provides the context (runtime.ts); a new leader epoch has a new shard with a new context.
 *
 * Invariant (faults.md G4, G5): a response that reveals state, or confirms a change, is sent only after a
 * `write` has resolved. That `write` must have begun when the state was read, or later. A response that only
 * reports state waits for `read` instead (G9).
 */
import type { Clock, Logger, Random } from '../env/index.ts'
import type { ClusterImage } from '../metadata/cluster-image.ts'
import type { ErrorName } from '../protocol/errors.ts'
import type { TransactionMarker } from './coordinator-log.ts'
import type { ConfirmExpiry } from '../base/expiry.ts'

/**
 * Appends the records atomically and replays each into the state within the call. Resolves when they and all earlier
 * records are committed in this leader epoch. Without records, it waits for the earlier ones, which does not show that
 * this broker still leads.
 *
 * @throws {CoordinatorFailure} (as a rejection) if the commit cannot be confirmed. If the append was rejected, nothing was
 *   replayed. Otherwise the shard is closed, and the records may or may not be in the log.
 */
export type ShardWrite<R> = (records: readonly R[], transaction?: TransactionalWrite) => Promise<void>

/**
 * Confirms that a result read from the shard's state is safe to return. Take the result, call this function in the same
 * event-loop turn, and respond when it resolves. The result is then committed, and no other leader had acknowledged a write when
 * it was taken. Nothing is appended.
 *
 * @throws {CoordinatorFailure} (as a rejection) if leadership cannot be confirmed.
 */
export type ShardRead = () => Promise<void>

/** Makes the records of a write part of a producer's transaction or, without records, ends that transaction. */
export type TransactionalWrite = Pick<TransactionMarker, 'producerId' | 'producerEpoch'> | TransactionMarker

/** How a state machine replays transactional writes. */
export interface TransactionReplay<R> {
  record(record: R, producerId: number): void
  marker(producerId: number, isCommit: boolean): void
}

/** `R` is the coordinator's record type, and `Config` holds its settings. */
export interface ShardContext<R, Config> {
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly config: Config
  /** Returns this broker's current committed metadata. */
  readonly image: () => ClusterImage
  /** Returns the most bytes that one `write` may take (batch-size.ts), under the topic's current settings. */
  readonly batchBytesMax: () => number
  readonly write: ShardWrite<R>
  readonly read: ShardRead
  /**
   * Asks a second broker to confirm the time and the retention period before state such as committed offsets expires. Never
   * rejects. If omitted, the shard decides alone.
   */
  readonly confirmExpiry?: () => Promise<ConfirmExpiry>
}

/**
 * The error for a request that a coordinator cannot serve. Its protocol error nearly always makes the client
 * look for the coordinator again.
 */
export class CoordinatorFailure extends Error {
  override readonly name = 'CoordinatorFailure'
  readonly code = 'COORDINATOR_FAILED'
  /** `COORDINATOR_NOT_AVAILABLE`, `COORDINATOR_LOAD_IN_PROGRESS`, `NOT_COORDINATOR` and the like. */
  readonly error: ErrorName

  constructor(error: ErrorName, message: string, options?: ErrorOptions) {
    super(message, options)
    this.error = error
  }
}

/** The error of an operation that can reject with `CoordinatorFailure`, or NONE. */
export async function errorOf(operation: Promise<void>): Promise<ErrorName> {
  try {
    await operation
    return 'NONE'
  } catch (error) {
    if (error instanceof CoordinatorFailure) return error.error
    throw error
  }
}
