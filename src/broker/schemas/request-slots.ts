/** Bounds the registry's requests in progress on one broker, with their bodies, and gives restricted users a share and a turn each. */
import { SerialQueue } from '../../base/serial-queue.ts'
import { RegistryError } from '../../schemas/core/registry-error.ts'

const BYTES_MAX = 64 * 1024 * 1024
const USER_BYTES_MAX = BYTES_MAX / 4
/** What a request costs beside its body: up to 4,096 can be in progress. */
const REQUEST_BYTES = 16 * 1024

export class RequestSlots {
  #bytes = 0
  readonly #users = new Map<string, { bytes: number; readonly turns: SerialQueue }>()

  /**
   * @param user - Null for an unrestricted client.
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
    if (this.#bytes + bytes > BYTES_MAX || (own !== null && own.bytes + bytes > USER_BYTES_MAX))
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
    }
  }
}
