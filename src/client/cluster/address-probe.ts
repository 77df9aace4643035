/**
 * Looks for a healthy broker while the client's metadata comes from a cut-off broker. A cut-off broker has lost its
 * session with the controller, and a healthy broker has not.
 *
 * A probe is one Metadata request to an address that the current metadata does not list. The address comes from the
 * bootstrap list or from earlier metadata.
 *
 * A normal metadata update would miss a broker at such an address, because it tries unlisted addresses only if no
 * listed broker responds. For example, broker 2 is down when broker 1 is cut off, and restarts later. Broker 1 keeps
 * responding but never lists broker 2, so only a probe finds broker 2.
 *
 * Each probe has its own connection. A probe therefore delays no other request, and a load balancer can route the probe
 * to another broker.
 */
import type { Clock } from '../../env/index.ts'
import type { ResponseOf } from '../../protocol/apis.ts'
import type { Address } from './address.ts'
import type { BrokerLink } from './broker-link.ts'
import { findOtherCluster } from './cluster-identity.ts'

/**
 * The minimum time between two probes of one address, in ms. The pause is longer after a response than after a failure,
 * because a successful probe costs the broker a login.
 */
const PAUSE_AFTER_FAILURE_MS = 1000
const PAUSE_AFTER_RESPONSE_MS = 10_000

type MetadataResponse = ResponseOf<'Metadata'>

/** The Metadata response, without topics, of a probed broker that has a live session with the controller. */
export interface ProbeResult {
  readonly address: Address
  readonly response: MetadataResponse
}

export class AddressProbe {
  readonly #clock: Clock
  readonly #createLink: (address: Address) => BrokerLink
  readonly #links = new Set<BrokerLink>()
  /** The earliest time of the next probe of each URL, on the monotonic clock. Infinity while a probe is in flight. */
  readonly #notBeforeMs = new Map<string, number>()

  constructor(clock: Clock, createLink: (address: Address) => BrokerLink) {
    this.#clock = clock
    this.#createLink = createLink
  }

  /**
   * Probes the addresses, except those that were probed too recently (`#notBeforeMs`). Resolves with the first response
   * from a broker that has a session with the controller, or with null if there is no such response. Never rejects.
   */
  find(addresses: readonly Address[]): Promise<ProbeResult | null> {
    const nowMs = this.#clock.monotonicMs()
    for (const [url, notBeforeMs] of this.#notBeforeMs)
      if (nowMs >= notBeforeMs) this.#notBeforeMs.delete(url)
    const due = addresses.filter(({ url }) => !this.#notBeforeMs.has(url))
    return new Promise((resolve) => {
      const probes = due.map(async (address) => {
        const response = await this.#request(address)
        if (response?.errorCode === 0 && response.cutOffNodeId < 0 && response.brokers.length > 0)
          resolve({ address, response })
      })
      void Promise.all(probes).then(() => resolve(null))
    })
  }

  /** Cancels the probes in flight. They produce no result. */
  stop(): void {
    for (const link of this.#links) link.close()
  }

  /**
   * Sends one Metadata request on a new connection, and returns null if it fails. The error is dropped, because the
   * application's own requests already report an unreachable cluster.
   */
  async #request(address: Address): Promise<MetadataResponse | null> {
    const link = this.#createLink(address)
    this.#links.add(link)
    this.#notBeforeMs.set(address.url, Infinity)
    let pauseMs = PAUSE_AFTER_RESPONSE_MS
    try {
      const ready = await link.connectOnce()
      return await ready.request('Metadata', { topics: [], allowAutoTopicCreation: false })
    } catch (error) {
      if (findOtherCluster(error) === null) pauseMs = PAUSE_AFTER_FAILURE_MS
      return null
    } finally {
      this.#notBeforeMs.set(address.url, this.#clock.monotonicMs() + pauseMs)
      this.#links.delete(link)
      link.close()
    }
  }
}
