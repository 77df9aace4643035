/**
 * Bounds the number and the body sizes of the registry's requests in progress on one broker. Each restricted user (one to whom
 * per-user limits apply, see docs/reference/limits.md) gets a limited share and its own queue.
 */
import { SerialQueue } from '../../base/serial-queue.ts'
import { RegistryError } from '../../schemas/core/registry-error.ts'
import type { RegistryBudgets } from './registry-budgets.ts'

const BYTES_MAX = 64 * 1024 * 1024
const USER_BYTES_MAX = BYTES_MAX / 4
/** The memory charged for a request besides its body. At this size, up to 4,096 requests can be in progress. */
const REQUEST_BYTES = 16 * 1024
/** The memory per byte of a body: one for the raw bytes, and up to two for the parsed text. */
const BODY_FACTOR = 3

export class RequestSlots {
  #bytes = 0
  readonly #budgets: () => RegistryBudgets
  readonly #users = new Map<string, { bytes: number; readonly turns: SerialQueue }>()

  constructor(budgets: () => RegistryBudgets) {
    this.#budgets = budgets
  }

  /**
   * @param user - Null for a client without per-user limits.
   * @param work - Gets the queue in which the user's slow requests wait for each other.
   * @throws {RegistryError} `THROTTLED`.
   */
  async hold<T>(
    user: string | null,
    bodyBytes: number,
    work: (turns: SerialQueue | null) => Promise<T>,
  ): Promise<T> {
    const bytes = REQUEST_BYTES + bodyBytes
    const own =
      user === null ? null : (this.#users.get(user) ?? { bytes: 0, turns: new SerialQueue(Infinity) })
    const isFull = this.#bytes + bytes > BYTES_MAX || (own !== null && own.bytes + bytes > USER_BYTES_MAX)
    const isCharged = !isFull && user !== null && bodyBytes > REQUEST_BYTES
    const release = isCharged ? this.#budgets().takeForRequest(user, BODY_FACTOR * bodyBytes) : undefined
    if (isFull || release === null)
      throw new RegistryError('THROTTLED', 'Cannot accept the request: too many are in progress. Retry later')
    const add = (change: number): void => {
      this.#bytes += change
      if (user === null || own === null) return
      own.bytes += change
      if (own.bytes === 0) this.#users.delete(user)
      else this.#users.set(user, own)
    }
    add(bytes)
    try {
      return await work(own?.turns ?? null)
    } finally {
      add(-bytes)
      release?.()
    }
  }
}
