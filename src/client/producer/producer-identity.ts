/**
 * The identity of an idempotent producer: an ID that the cluster issues, and an epoch that the producer raises itself
 * when a partition has to restart its sequence numbers (KIP-360). Without transactions, raising the epoch needs no
 * request.
 *
 * Invariants:
 * - An (ID, epoch) pair that `current` has left is never current again.
 * - An ID is used only in the cluster that issued it. Another cluster would mistake its batches for another producer's
 *   duplicates.
 */
import { askAnyBroker } from '../cluster/any-broker.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { brokerError } from '../client-error.ts'
import { retry, type RetryPolicy } from '../retry.ts'
import type { ProducerIdentity } from './producer-batch.ts'

/** Epochs are int16; past the last one a new id is needed. */
const EPOCH_MAX = 0x7fff
/** The transaction timeout of a producer without transactions. The request requires the field anyway. */
const NO_TRANSACTION_TIMEOUT_MS = 0x7fff_ffff

export class IdentitySource {
  readonly #cluster: Cluster
  #current: ProducerIdentity | null = null
  /**
   * Identifies the cluster that issued `#current`: the value of `Cluster.generation`, which counts the client's switches to
   * another cluster.
   */
  #generation = 0
  #acquiring: Promise<void> | null = null
  readonly #closing = new AbortController()

  constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  /** The current producer ID and epoch. Null until `acquire` has resolved, and after a switch to another cluster. */
  get current(): ProducerIdentity | null {
    return this.#generation === this.#cluster.generation ? this.#current : null
  }

  /**
   * Returns the producer ID and epoch with which a partition that used `identity` may restart at sequence 0. Null if a new
   * producer ID must be acquired first.
   */
  after(identity: ProducerIdentity | null): ProducerIdentity | null {
    const { current } = this
    if (current === null || identity === null || current !== identity) return current
    const { producerId, producerEpoch } = identity
    this.#current = producerEpoch < EPOCH_MAX ? { producerId, producerEpoch: producerEpoch + 1 } : null
    return this.#current
  }

  /** Discards the producer ID if it is still in use, because a broker has seen a later epoch of it. */
  abandon(identity: ProducerIdentity | null): void {
    if (identity !== null && this.#current?.producerId === identity.producerId) this.#current = null
  }

  /**
   * Requests a producer ID, and retries until it gets one.
   *
   * @throws {ClientError} A non-retriable error: `CLIENT_UNSUPPORTED_BY_BROKER`, `CLIENT_CLOSED`, an authorization
   *   error, or a cluster that was never reached.
   */
  acquire(): Promise<void> {
    this.#acquiring ??= this.#acquire().finally(() => (this.#acquiring = null))
    return this.#acquiring
  }

  /** Stops requesting a producer ID. `acquire` then fails with `CLIENT_ABORTED`. */
  close(): void {
    this.#closing.abort()
  }

  async #acquire(): Promise<void> {
    const cluster = this.#cluster
    const { signal } = this.#closing
    const attempted = 'Cannot get a producer id'
    const policy: RetryPolicy = {
      attempted,
      signal,
      operation: 'initProducerId',
      mayRetry: ({ retriable }) => retriable && cluster.nodes.size > 0,
      beforeRetry: () => cluster.metadata.updateSoon('request failed'),
    }
    const body = { transactionalId: null, transactionTimeoutMs: NO_TRANSACTION_TIMEOUT_MS }
    await retry(cluster, policy, async () => {
      if (this.current !== null) return
      // The request may go to two brokers. That is harmless, because an unused ID costs nothing.
      const response = await askAnyBroker(cluster, 'InitProducerId', () => body, { signal })
      if (response.errorCode !== 0) throw brokerError(attempted, response.errorCode)
      this.#current = { producerId: response.producerId, producerEpoch: response.producerEpoch }
      this.#generation = cluster.generation
    })
  }
}
