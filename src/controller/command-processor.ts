/**
 * Decides controller commands one at a time, commits their records, and tracks whether this node is the active
 * controller. Control plane.
 *
 *   inactive ── leads, and has applied all earlier epochs and the first record of its own ──> active
 *       ▲                                                                                       │
 *       └────────── loses leadership, or the quorum fails: pending changes are dropped ─────────┘
 *
 * A command is decided, replayed and appended without an `await`, so each one sees all earlier ones, committed or not.
 * When an append is rolled back, the decisions built on it are dropped too, and their commands fail.
 *
 * Invariants:
 * - `tip` is the replay of all records in the log, committed or not. A command is decided only while its end offset
 *   equals `quorum.logEndOffset`.
 * - A command that writes nothing completes only after the state that it read is committed, so no response reveals a
 *   change that may be rolled back.
 * - A decision is appended in the quorum epoch in which it was made, or not at all (docs/development/faults.md MQ-4,
 *   MQ-12).
 */
import { within } from '../base/wait.ts'
import type { Clock, Logger, Random } from '../env/index.ts'
import type { ClusterImage } from '../metadata/cluster-image.ts'
import { finalizedVersion, needsMigration } from '../metadata/features.ts'
import { ImageBuilder } from '../metadata/image-builder.ts'
import { decodeMetadataRecord, encodeMetadataRecord } from '../metadata/records.ts'
import type { ErrorName } from '../protocol/errors.ts'
import { METADATA_BATCH_BYTES_MAX, QuorumError, type MetadataQuorum } from '../raft/metadata-quorum.ts'
import type { Operation, ControllerSettings, DecisionContext } from './operation.ts'
import { MetadataLoader } from './metadata-loader.ts'

export interface ControllerPorts {
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
}

/** How long a command without its own timeout waits for its commit; the default of Kafka's clients. */
export const COMMAND_TIMEOUT_MS = 30_000

/** The longest timeout that a client may request. */
const COMMAND_TIMEOUT_MS_MAX = 300_000

const STORAGE_FULL = 'The controller’s disk is full or it has too many open files, nothing was changed'
const TOO_LARGE = `The request produces more than ${METADATA_BATCH_BYTES_MAX / 2 ** 20} MiB of metadata, nothing was changed: split it into several requests`

export const NOT_ACTIVE = 'This node is not the active controller'

/** A change that is appended but not yet committed. */
interface PendingChange {
  readonly endOffset: number
  readonly image: ClusterImage
  readonly committed: Promise<number>
}

/** The broker state that decisions need and that the image lacks. */
export type BrokerStatus = Pick<
  DecisionContext,
  | 'mayBeAlive'
  | 'reachOf'
  | 'isShutdownPropagated'
  | 'isMetadataStalled'
  | 'isResponsive'
  | 'isNewController'
  | 'registeredForMs'
  | 'isOutvoted'
  | 'diskConditions'
  | 'reportsOf'
>

export interface CommandProcessorHost {
  /** The controller has become active. Commands run from this call precede all others. */
  activated(epoch: number): void
  deactivated(): void
  failed(error: QuorumError): void
}

export class CommandProcessor {
  readonly loader = new MetadataLoader()
  readonly #ports: ControllerPorts
  readonly #quorum: MetadataQuorum
  readonly #settings: ControllerSettings
  readonly #brokerStatus: BrokerStatus
  readonly #host: CommandProcessorHost
  #pending: PendingChange[] = []
  #failure: QuorumError | null = null
  #isStopped = false
  #activeEpoch: number | null = null
  /** The resolvers of the promises that `nextChange` has returned. */
  #waiters: (() => void)[] = []

  constructor(
    ports: ControllerPorts,
    quorum: MetadataQuorum,
    settings: ControllerSettings,
    brokerStatus: BrokerStatus,
    host: CommandProcessorHost,
  ) {
    this.#ports = ports
    this.#quorum = quorum
    this.#settings = settings
    this.#brokerStatus = brokerStatus
    this.#host = host
    this.loader.onImage = ({ endOffset }) => {
      this.#pending = this.#pending.filter((change) => change.endOffset > endOffset)
      // Check the role asynchronously: the quorum counts the batch as applied only after this callback returns, which may make
      // this node the leader.
      void Promise.resolve().then(() => this.#changed())
    }
    this.loader.onRolledBack = (fromOffset) => {
      this.#pending = this.#pending.filter((change) => change.endOffset <= fromOffset)
      this.#changed()
    }
    this.loader.onFailed = (error) => this.#fail(error)
  }

  /** Resolves when everything committed is replayed. The processor activates when this node leads the quorum. */
  async start(): Promise<void> {
    await this.#quorum.subscribe(this.loader)
    this.#changed()
  }

  /** Deactivates the processor permanently. */
  stop(): void {
    this.#isStopped = true
    this.#changed()
  }

  throwIfFailed(): void {
    if (this.#failure !== null) throw this.#failure
  }

  /** The quorum epoch in which this node is active, or null. */
  get activeEpoch(): number | null {
    return this.#activeEpoch
  }

  /** The quorum epoch. */
  get epoch(): number {
    return this.#quorum.leaderEpoch
  }

  get leaderId(): number | null {
    return this.#quorum.leaderId
  }

  /** Decides a command, and resolves with its response once that is committed. Never rejects. */
  async run<Q, R>(operation: Operation<Q, R>, request: Q, timeoutMs = COMMAND_TIMEOUT_MS): Promise<R> {
    const deadlineMs = this.#ports.clock.monotonicMs() + Math.min(timeoutMs, COMMAND_TIMEOUT_MS_MAX)
    // The quorum's own records, such as a voter change, must be applied before anything is decided.
    while (this.mayDecide() && this.tip.endOffset < this.#quorum.logEndOffset) {
      if (!(await this.#resolvesBefore(this.nextChange(), deadlineMs)))
        return operation.reject(
          request,
          'REQUEST_TIMED_OUT',
          'Timed out waiting for a pending quorum change to commit',
        )
    }
    if (!this.mayDecide()) return operation.reject(request, 'NOT_CONTROLLER', NOT_ACTIVE)
    const image = this.tip
    if (needsMigration(finalizedVersion(image)) && operation.precedesMigration !== true)
      return operation.reject(
        request,
        'NOT_CONTROLLER',
        'The cluster has not been migrated to this release yet',
      )
    if (image.endOffset > this.#quorum.logEndOffset) {
      // The quorum is rolling back an append on a full disk, and has not reported the offset yet.
      return operation.reject(request, 'KAFKA_STORAGE_ERROR', STORAGE_FULL)
    }
    let response: R
    let committed: Promise<number> | undefined
    try {
      const decision = operation.decide(request, {
        image,
        nextOffset: image.endOffset,
        random: this.#ports.random,
        settings: this.#settings,
        ...this.#brokerStatus,
      })
      response = decision.response
      const encoded = decision.records.map(encodeMetadataRecord)
      committed = encoded.length > 0 ? this.#append(image, encoded) : this.#pending.at(-1)?.committed
    } catch (error) {
      this.#ports.logger.error('Cannot complete a controller operation', {
        event: 'controller.operation_failed',
        error: error instanceof Error ? error : String(error),
      })
      return operation.reject(
        request,
        'UNKNOWN_SERVER_ERROR',
        'Internal controller error; see the log of the active controller',
      )
    }
    if (committed === undefined) return response
    try {
      if (await this.#resolvesBefore(committed, deadlineMs)) return response
      return operation.reject(
        request,
        'REQUEST_TIMED_OUT',
        'Timed out waiting for the change to commit; it may still take effect',
      )
    } catch (error) {
      const { name, message } = errorOf(error)
      return operation.reject(request, name, message)
    }
  }

  /** Whether this node leads the quorum and has applied all earlier records. */
  mayDecide(): boolean {
    this.#checkRole()
    return this.#activeEpoch !== null
  }

  /** Activates or deactivates the processor to match the quorum's role. */
  #checkRole(): void {
    const leads = this.#failure === null && !this.#isStopped && this.#quorum.leaderId === this.#quorum.nodeId
    const epoch = leads ? this.#quorum.leaderEpoch : null
    if (epoch === this.#activeEpoch) return
    const { nodeId } = this.#settings
    if (this.#activeEpoch !== null) {
      this.#activeEpoch = null
      this.#pending = []
      this.#ports.logger.info('Controller is inactive', { event: 'controller.inactive', nodeId })
      this.#host.deactivated()
    }
    if (epoch !== null) {
      this.#activeEpoch = epoch
      this.#ports.logger.info('Controller is active', { event: 'controller.active', nodeId, epoch })
      this.#host.activated(epoch)
    }
    this.wake()
  }

  #changed(): void {
    this.#checkRole()
    this.wake()
  }

  /** Resolves the promises of `nextChange`. */
  wake(): void {
    for (const wake of this.#waiters.splice(0)) wake()
  }

  /** Resolves when the image, the role or a broker's metadata progress may have changed. Callers must check their condition again. */
  nextChange(): Promise<void> {
    return new Promise((resolve) => this.#waiters.push(resolve))
  }

  /** The image of everything in the log, committed or not. */
  get tip(): ClusterImage {
    return this.#pending.at(-1)?.image ?? this.loader.image
  }

  /**
   * Replays and then appends the records of one decision. Records that do not fit the image are a bug, and must not
   * reach the log, where every later replay would fail on them.
   */
  #append(before: ClusterImage, encoded: readonly Uint8Array[]): Promise<number> {
    const builder = new ImageBuilder(before)
    for (const bytes of encoded) builder.replay(decodeMetadataRecord(bytes))
    const endOffset = before.endOffset + encoded.length
    const { image } = builder.finish(endOffset, this.#quorum.leaderEpoch)
    const committed = this.#quorum.append(this.#quorum.leaderEpoch, encoded)
    // A rejected append leaves the log unchanged; the promise carries the reason.
    if (this.#quorum.logEndOffset === endOffset) this.#pending.push({ endOffset, image, committed })
    return committed
  }

  /** Whether `promise` resolves before the monotonic `deadlineMs`. Rejects if `promise` does. */
  async #resolvesBefore(promise: Promise<unknown>, deadlineMs: number): Promise<boolean> {
    const { clock } = this.#ports
    const resolved = promise.then(() => true)
    return (await within(clock, deadlineMs - clock.monotonicMs(), resolved)) ?? false
  }

  #fail(error: QuorumError): void {
    if (this.#failure !== null) return
    this.#failure = error
    this.#pending = []
    this.#changed()
    this.#host.failed(error)
  }
}

/** The client's error for an append that was not committed. */
function errorOf(error: unknown): { readonly name: ErrorName; readonly message: string } {
  if (!(error instanceof QuorumError))
    return { name: 'UNKNOWN_SERVER_ERROR', message: 'The metadata log failed' }
  switch (error.code) {
    case 'QUORUM_BATCH_TOO_LARGE':
      return { name: 'POLICY_VIOLATION', message: TOO_LARGE }
    case 'QUORUM_BUSY':
      return { name: 'REQUEST_TIMED_OUT', message: 'Too many changes are waiting to be committed' }
    case 'QUORUM_ROLLED_BACK':
      return { name: 'KAFKA_STORAGE_ERROR', message: STORAGE_FULL }
    case 'QUORUM_NOT_LEADER':
      return { name: 'NOT_CONTROLLER', message: NOT_ACTIVE }
    default:
      // The outcome is unknown, so report a timeout. NOT_CONTROLLER would make the client retry a change that may have been committed.
      return {
        name: 'REQUEST_TIMED_OUT',
        message: 'The controller stopped before the change was committed; it may still take effect',
      }
  }
}
