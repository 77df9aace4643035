/**
 * Enforces the share of `memory.producers.max.bytes` of each restricted user (one limited by ACLs or a token's scope). The logs
 * enforce the total (src/log/state/producer-budget.ts).
 *
 * Data plane: a known producer costs two lookups.
 */
import type { Clock } from '../../env/index.ts'
import type { LogManager } from '../../log/manager/log-manager.ts'
import { PRODUCER_BYTES } from '../../log/state/producer-budget.ts'
import type { ProducerState } from '../../log/state/producer-state.ts'
import { SharedBudget } from './shared-budget.ts'

/**
 * The interval at which each user's producer IDs in the logs are recounted. The shorter interval applies when a new producer
 * would otherwise be rejected.
 */
const COUNT_INTERVAL_MS = 10_000
const COUNT_INTERVAL_MS_MIN = 1000

type Logs = Pick<LogManager, 'logs' | 'producerBudget'>

export class ProducerShares {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #logs: Logs
  readonly #limitBytes: number
  readonly #userPercent: number
  /** The usage at the last count, plus the producers that restricted users have added since. */
  #budget: SharedBudget
  #countedAtMs = -Infinity
  #trimmedAtMs = -Infinity

  constructor(
    clock: Pick<Clock, 'monotonicMs'>,
    logs: Logs,
    limitBytes: number,
    userPercent: number,
    overdraftBytes: number,
  ) {
    this.#clock = clock
    this.#logs = logs
    this.#limitBytes = limitBytes
    this.#userPercent = userPercent
    this.#budget = new SharedBudget(limitBytes, userPercent)
    logs.producerBudget.limitTo(limitBytes, this.#states(), overdraftBytes)
  }

  /** The limit that forbids the user to write with this producer, or null. A known producer can always write. */
  findLimit(user: string, state: ProducerState, producerId: number): string | null {
    const { producerBudget } = this.#logs
    if (state.find(producerId) !== undefined || state.count < producerBudget.assuredCount) return null
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#countedAtMs >= COUNT_INTERVAL_MS) this.#count()
    if (this.#isFull(user) && nowMs - this.#trimmedAtMs >= COUNT_INTERVAL_MS_MIN) {
      this.#trimmedAtMs = nowMs
      producerBudget.trim(this.#states(), true)
      this.#count()
    }
    if (!this.#isFull(user)) return null
    return `the user has used up its share of memory.producers.max.bytes (${this.#budget.shareOf(user)} of ${this.#budget.limitBytes} bytes)`
  }

  /** Charges the user for a new producer. Call it after an append. */
  charge(user: string, state: ProducerState, producerId: number): void {
    if (state.claim(producerId, user)) this.#budget.add(user, PRODUCER_BYTES)
  }

  measure(): SharedBudget {
    this.#count()
    return this.#budget
  }

  #isFull(user: string): boolean {
    return this.#budget.usedBy(user) >= this.#budget.shareOf(user)
  }

  #states(): ProducerState[] {
    return this.#logs.logs().map((log) => log.producers())
  }

  #count(): void {
    this.#countedAtMs = this.#clock.monotonicMs()
    const extraBytes = this.#logs.producerBudget.startupExtraCount * PRODUCER_BYTES
    this.#budget = new SharedBudget(this.#limitBytes + extraBytes, this.#userPercent)
    for (const state of this.#states()) {
      let unownedCount = state.count
      for (const [user, count] of state.countsByOwner()) {
        this.#budget.add(user, count * PRODUCER_BYTES)
        unownedCount -= count
      }
      this.#budget.add(null, unownedCount * PRODUCER_BYTES)
    }
  }
}
