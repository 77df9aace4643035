/**
 * Keeps a client's producers from writing one cluster's schema IDs to another, where they may name other schemas. After a move to
 * another cluster, no batch is sent until each serializer has found its schema in the new registry. Control plane.
 *
 * Records are recognized by their bytes, so that this also covers a serializer that the application has wrapped or calls itself.
 *
 * Invariant: the serializers change their IDs in the same turn in which the unsent records with the old IDs fail.
 */
import { isBytes } from '../../bytes/is-bytes.ts'
import { schemaIdAt } from '../../records/schema-id.ts'
import { ClientError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import type { Payload } from '../serde.ts'

/** Marks a serializer with its `SchemaIdHolder`, for the producers of other clients. */
export const SCHEMA_ID_HOLDER = Symbol.for('millrace.schemaIdHolder')

/** The ID that the serializers of one schema write. */
export interface SchemaIdHolder {
  readonly id: number
  /** The cluster whose registry issued the ID. Null for a registry with a URL. */
  readonly clusterId: string | null
  /**
   * Looks the schema up again. It never rejects.
   *
   * @param hasMoved - False if the producer's cluster has never been the registry's, so that an unreachable registry proves nothing.
   * @returns A function that applies the result, and returns the valid ID or null.
   */
  check(hasMoved: boolean): Promise<() => number | null>
}

/** The error for a record with this key and value, or null if it has no outdated schema ID. */
export type FindStaleId = (key: Payload, value: Payload) => ClientError | null

/** What was true when a holder was added or last checked. */
interface Checked {
  readonly id: number
  readonly generation: number
  readonly clusterId: string | null
}

const guards = new WeakMap<Cluster, SchemaIdGuard>()

export class SchemaIdGuard {
  /** The producers with work. Each is called after a check, with null if no ID has changed. */
  readonly watchers = new Set<(findStaleId: FindStaleId | null) => void>()
  readonly #cluster: Cluster
  /** One for each schema that the client's serializers have used. */
  readonly #holders = new Map<SchemaIdHolder, Checked>()
  /** The `Cluster.generation` for which no holder needs a check, or -1. */
  #generation = -1
  #checking: Promise<void> | null = null

  static of(cluster: Cluster): SchemaIdGuard {
    const guard = guards.get(cluster) ?? new SchemaIdGuard(cluster)
    guards.set(cluster, guard)
    return guard
  }

  private constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  /** Whether batches may be sent. If not, a check is in progress. */
  mayProduce(): boolean {
    return this.#generation === this.#cluster.generation || this.check() === null
  }

  /** @param generation - The `Cluster.generation` in which the holder got its ID. */
  add(holder: SchemaIdHolder, generation: number): void {
    this.#holders.set(holder, { id: holder.id, generation, clusterId: holder.clusterId })
    this.#generation = -1
  }

  /** Adds the holder of a serializer that another client has created. */
  addSerializer(serialize: object): void {
    const holder = (serialize as { readonly [SCHEMA_ID_HOLDER]?: SchemaIdHolder })[SCHEMA_ID_HOLDER]
    if (holder !== undefined && !this.#holders.has(holder)) this.add(holder, this.#cluster.generation)
  }

  /** Starts a check if one is due. Returns the check in progress, or null. */
  check(): Promise<void> | null {
    if (this.#checking !== null) return this.#checking
    const { generation, clusterId } = this.#cluster
    const due = [...this.#holders].filter(
      ([, last]) => last.generation !== generation || (last.clusterId ?? clusterId) !== clusterId,
    )
    if (due.length > 0) this.#checking = this.#checkAll(due)
    else this.#generation = generation
    return this.#checking
  }

  async #checkAll(due: readonly (readonly [SchemaIdHolder, Checked])[]): Promise<void> {
    const { generation, clusterId } = this.#cluster
    const results: (() => number | null)[] = []
    // One at a time, so that schemas that are registered again keep the order of their versions.
    for (const [holder, last] of due) results.push(await holder.check(last.generation !== generation))
    const staleIds = new Set<number>()
    for (const [index, [holder, last]] of due.entries()) {
      const written = [last.id, holder.id]
      const validId = results[index]!()
      for (const id of written) if (id !== validId) staleIds.add(id)
      this.#holders.set(holder, { id: holder.id, generation, clusterId })
    }
    this.#checking = null
    const findStaleId: FindStaleId = (key, value) => {
      const id = [key, value].map(idOf).find((each) => staleIds.has(each))
      if (id === undefined) return null
      const message = `Cannot send a record with schema ID ${id}: the client has moved to another cluster, where that ID does not name the record's schema. Send it again`
      return new ClientError('CLIENT_BAD_FORMAT', message, { retriable: true })
    }
    for (const watcher of [...this.watchers]) watcher(staleIds.size === 0 ? null : findStaleId)
  }
}

function idOf(payload: Payload): number {
  return isBytes(payload) ? schemaIdAt(payload, 0, payload.length) : 0
}
