/**
 * The ID that the serializers of one schema write. It follows the schema to another cluster, when a `SchemaIdGuard` asks for that.
 *
 * Invariant: once the new registry is known to lack the schema, nothing is serialized until it has it.
 */
import { schemaPrefix } from '../../records/schema-id.ts'
import { ClientError, toError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import type { SchemaIdHolder } from '../producer/schema-id-guard.ts'
import { SchemaRegistryError } from './schema-registry-error.ts'

/** The least time between lookups of a missing schema, in ms. */
const RETRY_MS = 1000

export class SerializerId implements SchemaIdHolder {
  id = 0
  clusterId: string | null = null
  readonly #cluster: Cluster
  readonly #isRemote: boolean
  readonly #find: (id: number) => Promise<number>
  /** Null while the schema has no valid ID, because of `#failure`. */
  #prefix: Uint8Array | null = null
  #failure: Error | null = null
  /** On the monotonic clock; Infinity during a lookup. */
  #retryAtMs = 0

  /** @param find - Returns the schema's present ID, given the last one. */
  constructor(cluster: Cluster, isRemote: boolean, find: (id: number) => Promise<number>) {
    this.#cluster = cluster
    this.#isRemote = isRemote
    this.#find = find
  }

  /** The first bytes of a record. Data plane. @throws {ClientError} `CLIENT_BAD_FORMAT`. */
  get prefix(): Uint8Array {
    return this.#prefix ?? this.#refuse()
  }

  set(id: number): number {
    this.id = id
    this.clusterId = this.#isRemote ? null : this.#cluster.clusterId
    this.#prefix = schemaPrefix(id)
    return id
  }

  async check(hasMoved: boolean): Promise<() => number | null> {
    try {
      const id = await this.#find(this.id)
      return () => this.set(id)
    } catch (thrown) {
      const isRefusal = thrown instanceof SchemaRegistryError && !thrown.retriable
      const isMissing = isRefusal || (thrown instanceof ClientError && thrown.code === 'CLIENT_BAD_FORMAT')
      // A registry outside the producer's cluster has probably kept its IDs, and its outage must not stop the producer.
      if (!isMissing && (this.#isRemote || !hasMoved)) return () => this.id
      return () => {
        this.#prefix = null
        this.#failure = toError(thrown)
        return null
      }
    }
  }

  #refuse(): never {
    const { clock } = this.#cluster.ports
    if (clock.monotonicMs() >= this.#retryAtMs) {
      this.#retryAtMs = Infinity
      void this.check(true).then((apply) => {
        apply()
        this.#retryAtMs = clock.monotonicMs() + RETRY_MS
      })
    }
    const message = `Cannot use schema ${this.id}: the client has moved to another cluster, and has not found the schema there. Register it, and send again. ${this.#failure!.message}`
    throw new ClientError('CLIENT_BAD_FORMAT', message, { cause: this.#failure })
  }
}
