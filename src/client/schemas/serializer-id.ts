/**
 * The schema ID that the serializers of one schema write. When the client moves to another cluster, a `SchemaIdGuard` makes this
 * object look up the schema's ID there.
 *
 * Invariant: once the new registry is known to lack the schema, nothing is serialized until the schema is registered there.
 */
import { schemaPrefix } from '../../records/schema-id.ts'
import { ClientError, toError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { SchemaIdGuard, type Issuer, type SchemaIdHolder } from '../producer/schema-id-guard.ts'
import { SchemaRegistryError } from './schema-registry-error.ts'

/** The least time between lookups of a missing schema, in ms. */
const RETRY_MS = 1000
/** How long the registry of an unrelated cluster may hold up a client's writes, in ms. */
const UNRELATED_WAIT_MS = 5000

/**
 * Looks up a schema's current ID in a client's registry, given its previous ID. With `mayBeCentral` (the old ID may come from a central
 * registry), it registers nothing, and returns null if the client's registry has neither the schema nor the ID.
 */
export type FindId = (
  cluster: Cluster,
  lastId: number,
  mayBeCentral: boolean,
  signal: AbortSignal,
) => Promise<number | null>

export class SerializerId implements SchemaIdHolder {
  id = 0
  issuer: Issuer | null = null
  /** The client that created the serializers or, once that is closed, one that uses them. */
  #cluster: Cluster
  readonly #isRemote: boolean
  readonly #find: FindId
  /**
   * The cached first bytes of a record, which hold the schema ID. Null until every client's `SchemaIdGuard` has been told that
   * the ID is in use, and while `#failure` is set.
   */
  #prefix: Uint8Array | null = null
  /** Why the schema has no valid ID. */
  #failure: Error | null = null
  /** When the next lookup of a missing schema may start, on the monotonic clock. Infinity during a lookup. */
  #retryAtMs = 0

  constructor(cluster: Cluster, isRemote: boolean, find: FindId) {
    this.#cluster = cluster
    this.#isRemote = isRemote
    this.#find = find
  }

  /** The first bytes of a record. Data plane. @throws {ClientError} `CLIENT_BAD_FORMAT`. */
  get prefix(): Uint8Array {
    return this.#prefix ?? this.#offer()
  }

  set(id: number): number {
    this.id = id
    const { clusterId, nodes } = this.#cluster
    const urls = Array.from(nodes.values(), ({ address }) => address.url)
    this.issuer = this.#isRemote ? null : { clusterId, urls }
    this.#prefix = this.#failure = null
    return id
  }

  offerAgain(): void {
    this.#prefix = null
  }

  async check(producers: Cluster, hasMoved: boolean): Promise<() => number | null> {
    const isOrphaned = this.#cluster.isClosed && !this.#isRemote
    const cluster = isOrphaned ? producers : this.#cluster
    const isIssuer = this.issuer?.clusterId === producers.clusterId
    const keep = (): number | null => (this.#failure === null ? this.id : null)
    const isUnrelated = cluster !== producers && !this.#isRemote && !hasMoved && !isIssuer
    const limit = new AbortController()
    const cancel = isUnrelated ? producers.ports.clock.after(UNRELATED_WAIT_MS, () => limit.abort()) : null
    try {
      const id = await this.#find(cluster, this.id, isOrphaned && !hasMoved && !isIssuer, limit.signal)
      if (id === null) return keep
      return () => {
        this.#cluster = cluster
        return this.set(id)
      }
    } catch (thrown) {
      const isRefusal = thrown instanceof SchemaRegistryError && !thrown.retriable
      const isDenied = isRefusal && !hasMoved && [401, 403].includes(thrown.status)
      const isMissing =
        (isRefusal && !isDenied) || (thrown instanceof ClientError && thrown.code === 'CLIENT_BAD_FORMAT')
      // Keep the old ID if the lookup failed without proving that the schema is missing. A registry outside the producer's
      // cluster has probably kept its IDs, and its outage must not stop the producer. A client that closes during the lookup must
      // not invalidate the ID for other clients.
      if (!isMissing && (this.#isRemote || !hasMoved || producers.isClosed)) return keep
      if (cluster.isClosed && !producers.isClosed && !this.#isRemote)
        return await this.check(producers, hasMoved)
      return () => {
        this.#cluster = cluster
        this.#prefix = null
        this.#failure = toError(thrown)
        return null
      }
    } finally {
      cancel?.()
    }
  }

  #offer(): Uint8Array {
    const { isClosed, metadataLink } = this.#cluster
    SchemaIdGuard.offer(this, isClosed || (metadataLink?.ready ?? null) === null)
    if (this.#failure !== null) this.#refuse(this.#failure)
    return (this.#prefix = schemaPrefix(this.id))
  }

  #refuse(cause: Error): never {
    const { clock } = this.#cluster.ports
    if (clock.monotonicMs() >= this.#retryAtMs) {
      this.#retryAtMs = Infinity
      void this.check(SchemaIdGuard.findOpenUser(this) ?? this.#cluster, true).then((apply) => {
        apply()
        this.#retryAtMs = clock.monotonicMs() + RETRY_MS
      })
    }
    const message = `Cannot use schema ${this.id}: the client has moved to another cluster, and has not found the schema there. Register it, and send again. ${cause.message}`
    throw new ClientError('CLIENT_BAD_FORMAT', message, { cause })
  }
}
