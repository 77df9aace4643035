/**
 * Decides when unchanged positions are committed again, so that `offsets.retention.minutes` does not remove them from the target.
 * The protocol does not tell the age of a commit, so a new instance renews every group once.
 */
import { minOf } from '../base/arrays.ts'
import { Admin } from '../client/admin/admin.ts'
import type { AdminOptions } from '../client/admin/admin-types.ts'
import { ClientError } from '../client/client-error.ts'

const RETENTION = 'offsets.retention.minutes'
/** The shortest renewal interval: a third of the shortest retention that a broker accepts. */
const INTERVAL_MS_MIN = 20_000
/** The longest renewal interval. The retention setting is also read this often, because a broker may restart with a shorter one. */
const INTERVAL_MS_MAX = 3_600_000

const byTarget = new WeakMap<Admin, PositionRenewals>()

export class PositionRenewals {
  readonly #nowMs: () => number
  readonly #renewedMs = new Map<string, number>()
  #intervalMs = INTERVAL_MS_MIN
  #readMs = -Infinity

  private constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  static async of(target: Admin, options: AdminOptions): Promise<PositionRenewals> {
    const { cluster } = Admin.requestsOf(target)
    const renewals = byTarget.get(target) ?? new PositionRenewals(() => cluster.ports.clock.monotonicMs())
    byTarget.set(target, renewals)
    if (renewals.#nowMs() - renewals.#readMs < renewals.#intervalMs) return renewals
    const brokers = Array.from(cluster.nodes.keys(), (id) => ({ type: 'broker' as const, name: String(id) }))
    const described = await target
      .describeConfigs(brokers, { ...options, keys: [RETENTION] })
      .catch((error: unknown) => {
        // If the setting cannot be read, use the shortest interval, which suits any retention.
        if (error instanceof ClientError && options.signal?.aborted !== true) return []
        throw error
      })
    const minutes = described.map(({ configs }) => Number(configs[0]?.value) || 1)
    renewals.#intervalMs = Math.min(
      INTERVAL_MS_MAX,
      INTERVAL_MS_MIN * (minutes.length > 0 ? minOf(minutes) : 1),
    )
    renewals.#readMs = renewals.#nowMs()
    return renewals
  }

  isDue(groupId: string): boolean {
    return this.#nowMs() - (this.#renewedMs.get(groupId) ?? -Infinity) >= this.#intervalMs
  }

  mark(groupId: string): void {
    this.#renewedMs.set(groupId, this.#nowMs())
  }

  keepOnly(groupIds: ReadonlySet<string>): void {
    for (const groupId of this.#renewedMs.keys()) if (!groupIds.has(groupId)) this.#renewedMs.delete(groupId)
  }
}
