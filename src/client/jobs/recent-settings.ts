/** The stored settings of a queue, for the calls of a handle that must notice what other processes change after its setup. */
import { describeSettings } from '../admin/admin-queues.ts'
import type { AdminRequests } from '../admin/admin-requests.ts'
import { ClientError } from '../client-error.ts'
import type { QueueSettings } from '../queue-settings.ts'

/** How long the settings are used before they are read again, in ms. It is long after a denial, because brokers log each. */
const AGE_MS_MAX = { read: 1000, denied: 60_000 }

type Settings = Pick<Partial<QueueSettings>, 'priorities' | 'orderByKey' | 'keyConcurrency'>

export class RecentSettings {
  readonly #requests: AdminRequests
  readonly #groupId: string
  readonly #closed: AbortSignal
  #settings: Settings
  /** When they are read again, on the monotonic clock. */
  #dueMs: number
  #reading: Promise<Settings> | null = null

  /** @param known - The settings that the setup has just found. */
  constructor(requests: AdminRequests, groupId: string, known: Settings, closed: AbortSignal) {
    this.#requests = requests
    this.#groupId = groupId
    this.#settings = known
    this.#closed = closed
    this.#dueMs = requests.cluster.ports.clock.monotonicMs() + AGE_MS_MAX.read
  }

  /** @returns The last known settings if they cannot be read. Calls resolve in their order. */
  read(): Promise<Settings> {
    if (this.#requests.cluster.ports.clock.monotonicMs() >= this.#dueMs) this.#reading ??= this.#read()
    return this.last()
  }

  /** Like `read`, but only waits for a read that has begun. */
  last(): Promise<Settings> {
    return this.#reading ?? Promise.resolve(this.#settings)
  }

  async #read(): Promise<Settings> {
    let ageMs = AGE_MS_MAX.read
    try {
      this.#settings = await describeSettings(this.#requests, this.#groupId, { signal: this.#closed })
    } catch (error) {
      // The caller's own request reports an outage that lasts.
      if (!(error instanceof ClientError)) throw error
      if (error.code.endsWith('_AUTHORIZATION_FAILED')) ageMs = AGE_MS_MAX.denied
    } finally {
      this.#dueMs = this.#requests.cluster.ports.clock.monotonicMs() + ageMs
      this.#reading = null
    }
    return this.#settings
  }
}
