/**
 * The schema registry in one leader epoch. There is one shard, because IDs are global. Control plane.
 *
 * Invariants (docs/development/faults.md SR2, SR3):
 * - One change is decided at a time, so the state does not move under a decision that waits for a job. Commits overlap.
 * - Every result that depends on the state, including an error, is returned only after a commit or the read barrier.
 */
import { SerialQueue } from '../../../base/serial-queue.ts'
import { RegistryError } from '../../../schemas/core/registry-error.ts'
import type { Shard } from '../../../coordinator/runtime.ts'
import type { ShardRead, ShardWrite } from '../../../coordinator/shard-context.ts'
import { RegistryState } from './registry-state.ts'
import type { SchemaRecord } from './schema-record.ts'

export interface Decision<Result> {
  readonly records: readonly SchemaRecord[]
  readonly result: Result
  /** If set, the change is a dry run: nothing is written, and the records must fit on top of this many additional bytes. */
  readonly assumedBytes?: number | undefined
}

/**
 * The memory that the registry shares with the broker's other state. `owner` is the user to charge, or undefined for a client
 * without per-user limits.
 */
export interface StateBudget {
  /** The limit that would forbid the owner to store more after adding `assumedBytes`, or null if there is none. */
  findLimit(owner: string | undefined, assumedBytes: number): string | null
  /** Measures the owner's stored schemas and settings again, and counts them against the broker's memory budget. */
  charge(owner: string | undefined): void
}

export interface SchemaShardOptions {
  readonly write: ShardWrite<SchemaRecord>
  readonly read: ShardRead
  /** The limit of `RegistryState.sizeBytes`. */
  readonly bytesMax: number
  /** The percentage that a user with per-user limits may take of the memory that other users leave free. */
  readonly userPercent: number
  readonly budget?: () => StateBudget
  /** Returns the number of cluster recoveries, each of which may have lost acknowledged writes. See `RegistryState`. */
  readonly countRecoveries: () => number
}

export class SchemaShard implements Shard<SchemaRecord> {
  readonly #state: RegistryState
  readonly #options: SchemaShardOptions
  /** The queue has no limit of its own, because the broker bounds the requests in progress. */
  readonly #changes = new SerialQueue(Infinity)

  constructor(options: SchemaShardOptions) {
    this.#options = options
    this.#state = new RegistryState(options.countRecoveries)
  }

  /** The estimated memory of the registry's entries, by owning user. See `RegistryState`. */
  get bytesByOwner(): ReadonlyMap<string, number> {
    return this.#state.bytesByOwner
  }

  /** @throws {RegistryError | CoordinatorFailure} */
  async query<Result>(read: (state: RegistryState) => Result | Promise<Result>): Promise<Result> {
    try {
      return await read(this.#state)
    } finally {
      await this.#options.read()
    }
  }

  /**
   * @param owner - The requesting user, if per-user limits apply to it.
   * @throws {RegistryError | CoordinatorFailure}
   */
  async change<Result>(
    owner: string | undefined,
    decide: (state: RegistryState) => Decision<Result> | Promise<Decision<Result>>,
  ): Promise<Result> {
    const { write, read } = this.#options
    const decided = this.#changes.run(async () => {
      const { records, result, assumedBytes } = await decide(this.#state)
      this.#checkRoom(owner, records, assumedBytes ?? 0)
      const writing = records.length > 0 && assumedBytes === undefined ? write(records) : read()
      this.#options.budget?.().charge(owner)
      return { result, committed: writing }
    })
    const { result, committed } = await decided.catch(async (error: unknown) => {
      await read()
      throw error
    })
    await committed
    return result
  }

  replay(record: SchemaRecord): void {
    this.#state.replay(record)
  }

  loaded(): void {
    // The registry has no timers.
  }

  close(): void {
    // Nothing to do: a waiting request fails at its next read or write.
  }

  #checkRoom(owner: string | undefined, records: readonly SchemaRecord[], assumedBytes: number): void {
    const state = this.#state
    const { bytesMax, userPercent } = this.#options
    const growth = records.reduce((sum, record) => sum + state.growthBy(record), 0)
    if (growth <= 0) return
    const held = owner === undefined ? state.sizeBytes : state.bytesOf(owner)
    const own = held + assumedBytes
    const limit =
      owner === undefined ? bytesMax : Math.floor(((bytesMax - state.sizeBytes + held) * userPercent) / 100)
    const shared = this.#options.budget?.().findLimit(owner, assumedBytes) ?? null
    if (shared === null && own + growth <= limit) return
    const bound =
      owner === undefined ? 'schema.registry.max.bytes' : "the user's share of schema.registry.max.bytes"
    throw new RegistryError(
      'NOT_PERMITTED',
      `Cannot store ${growth} more bytes: ${shared ?? `${own} are in use, and ${bound} is ${limit}`}. Delete versions permanently, or raise the setting`,
    )
  }
}
