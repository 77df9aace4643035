/**
 * Finds the brokers that a cut-off broker does not list, because they were stopped when it lost contact. That broker keeps
 * responding, so a refresh never falls back to the bootstrap list.
 *
 * Each probe has a connection of its own. It therefore delays no request, and a load balancer can choose another broker for it.
 */
import type { Clock } from '../../env/index.ts'
import type { ResponseOf } from '../../protocol/apis.ts'
import type { Address } from './address.ts'
import type { BrokerLink } from './broker-link.ts'

/** How long the other listed brokers get to supply current metadata. An election takes much less. */
const LISTED_BROKERS_WAIT_MS = 30_000
/** The least time between probes of one address: after a failure, and after a response, which has cost a broker a login. */
const PAUSE_AFTER_FAILURE_MS = 1000
const PAUSE_AFTER_RESPONSE_MS = 10_000

type MetadataResponse = ResponseOf<'Metadata'>

/** A response of a broker with a live session, without topics. */
export interface ProbeResult {
  readonly address: Address
  readonly response: MetadataResponse
}

export class BootstrapProbe {
  readonly #clock: Clock
  readonly #createLink: (address: Address) => BrokerLink
  readonly #links = new Set<BrokerLink>()
  /** On the monotonic clock. Infinite while a probe is in flight. */
  readonly #notBeforeMs = new Map<Address, number>()
  /** The latest response if it came from a cut-off broker, and when the first of those in a row arrived. */
  #stale: { readonly response: MetadataResponse; readonly sinceMs: number } | null = null

  constructor(clock: Clock, createLink: (address: Address) => BrokerLink) {
    this.#clock = clock
    this.#createLink = createLink
  }

  /** Whether the metadata is from a cut-off broker, and the brokers that it lists are of no help. */
  get isNeeded(): boolean {
    if (this.#stale === null) return false
    const { response, sinceMs } = this.#stale
    return response.brokers.length === 1 || this.#clock.monotonicMs() - sinceMs >= LISTED_BROKERS_WAIT_MS
  }

  /** Takes the response of each refresh and check. */
  observe(response: MetadataResponse): void {
    if (response.cutOffNodeId < 0) this.stop()
    else this.#stale = { response, sinceMs: this.#stale?.sinceMs ?? this.#clock.monotonicMs() }
  }

  /** Probes the addresses that are due. Resolves with the first result from the same cluster, or with null. */
  find(addresses: readonly Address[]): Promise<ProbeResult | null> {
    const nowMs = this.#clock.monotonicMs()
    const due = addresses.filter((address) => nowMs >= (this.#notBeforeMs.get(address) ?? -Infinity))
    return new Promise((resolve) => {
      const probes = due.map(async (address) => {
        const response = await this.#request(address)
        if (response !== null && this.#isCurrent(response)) resolve({ address, response })
      })
      void Promise.all(probes).then(() => resolve(null))
    })
  }

  /** Ends the probes in flight without a result. */
  stop(): void {
    this.#stale = null
    for (const link of this.#links) link.close()
  }

  #isCurrent({ errorCode, brokers, cutOffNodeId, clusterId }: MetadataResponse): boolean {
    const isSameCluster = clusterId === this.#stale?.response.clusterId
    return isSameCluster && errorCode === 0 && cutOffNodeId < 0 && brokers.length > 0
  }

  /** Null after a failure, which the requests that wait for the cluster report themselves. */
  async #request(address: Address): Promise<MetadataResponse | null> {
    const link = this.#createLink(address)
    this.#links.add(link)
    this.#notBeforeMs.set(address, Infinity)
    const response = await link
      .request('Metadata', { topics: [], allowAutoTopicCreation: false })
      .catch(() => null)
    const pauseMs = response === null ? PAUSE_AFTER_FAILURE_MS : PAUSE_AFTER_RESPONSE_MS
    this.#notBeforeMs.set(address, this.#clock.monotonicMs() + pauseMs)
    this.#links.delete(link)
    link.close()
    return response
  }
}
