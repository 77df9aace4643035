/**
 * Looks for a broker with a live session while the metadata comes from a broker that is cut off. Such a broker does not list the
 * brokers that were stopped when it lost contact. It also keeps responding, so an update never reaches the unlisted addresses.
 *
 * Each probe has a connection of its own. It therefore delays no request, and a load balancer can choose another broker for it.
 */
import type { Clock } from '../../env/index.ts'
import type { ResponseOf } from '../../protocol/apis.ts'
import type { Address } from './address.ts'
import type { BrokerLink } from './broker-link.ts'
import { findOtherCluster } from './cluster-identity.ts'

/** The least time between probes of one address: after a failure, and after a response, which has cost a broker a login. */
const PAUSE_AFTER_FAILURE_MS = 1000
const PAUSE_AFTER_RESPONSE_MS = 10_000

type MetadataResponse = ResponseOf<'Metadata'>

/** A response of a broker with a live session, without topics. */
export interface ProbeResult {
  readonly address: Address
  readonly response: MetadataResponse
}

export class AddressProbe {
  readonly #clock: Clock
  readonly #createLink: (address: Address) => BrokerLink
  readonly #links = new Set<BrokerLink>()
  /** By URL, on the monotonic clock. Infinite while a probe is in flight. */
  readonly #notBeforeMs = new Map<string, number>()

  constructor(clock: Clock, createLink: (address: Address) => BrokerLink) {
    this.#clock = clock
    this.#createLink = createLink
  }

  /** Probes the addresses that are due. Resolves with the first result, or with null. Never rejects. */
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

  /** Ends the probes in flight without a result. */
  stop(): void {
    for (const link of this.#links) link.close()
  }

  /** Null after a failure, which the requests that wait for the cluster report themselves. */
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
