/**
 * Sends a request that any broker can handle. The brokers are tried in turn, and the next broker is tried as soon as
 * the previous one has failed or has not responded for `HEDGE_PATIENCE_MS`. A broker that hangs therefore costs that
 * delay instead of the request timeout.
 */
import type { ApiName, RequestInputOf, ResponseOf } from '../../protocol/apis.ts'
import { errorCode } from '../../protocol/errors.ts'
import type { BrokerLink, ReadyLink, RequestOptions } from './broker-link.ts'
import { ClientError } from '../client-error.ts'
import { HEDGE_PATIENCE_MS } from '../client-options.ts'
import type { Cluster } from './cluster.ts'
import { hedged } from './hedge.ts'
import { CUT_OFF_CHECK_MS } from './metadata-updater.ts'

const REBOOTSTRAP_REQUIRED = errorCode('REBOOTSTRAP_REQUIRED')

/**
 * The requests on which a heartbeat or the renewal of a lease may depend. They avoid a connection that carries a producer's
 * records, which a quota can block.
 */
const LOOKUPS: ReadonlySet<ApiName> = new Set(['FindCoordinator', 'Metadata'])

/**
 * Sends the request to the listed brokers in turn, and returns the first response.
 *
 * @param bodyFor - Builds the request for a connection. Several brokers may receive the request, so it must be
 *   read-only or idempotent.
 * @throws {ClientError} If every broker has failed: the first non-retriable error, or else the first error.
 */
export async function askAnyBroker<A extends ApiName>(
  cluster: Cluster,
  api: A,
  bodyFor: (ready: ReadyLink) => RequestInputOf<A>,
  options: RequestOptions,
): Promise<ResponseOf<A>> {
  const { signal } = options
  const links = await cluster.links(signal)
  try {
    return await firstOf(cluster, links, async (link) => {
      const chosen = LOOKUPS.has(api) ? cluster.bypassRecords(link) : link
      const ready = await chosen.unthrottled(`Cannot send ${api}`, signal)
      const response = await ready.request(api, bodyFor(ready), options)
      // Treat a Metadata response with REBOOTSTRAP_REQUIRED as a failure. It lists no topics, which the caller must not take for
      // the cluster's state.
      if (api === 'Metadata' && (response as ResponseOf<'Metadata'>).errorCode === REBOOTSTRAP_REQUIRED) {
        const message = `Cannot get metadata from ${link.address.label}: the client must reconnect through its bootstrap addresses`
        throw new ClientError('REBOOTSTRAP_REQUIRED', message, { retriable: true })
      }
      // Update the metadata if it is older than `CUT_OFF_CHECK_MS`, to find out whether a broker has lost its session
      // with the controller. The response above cannot show that, because only Metadata responses report the loss.
      cluster.metadata.keepFresh(cluster.ports.clock.monotonicMs(), CUT_OFF_CHECK_MS)
      return response
    })
  } catch (error) {
    // Update the metadata, because all brokers may have moved to new addresses. This function tries only the brokers in
    // the cached metadata, whereas a metadata update also tries the bootstrap addresses.
    if (error instanceof ClientError && error.retriable) cluster.metadata.updateSoon('request failed')
    throw error
  }
}

/**
 * Runs `attempt` on the links in turn, and returns the first successful result.
 *
 * @throws {ClientError} As `askAnyBroker`.
 */
export async function firstOf<T>(
  cluster: Cluster,
  links: Iterable<BrokerLink>,
  attempt: (link: BrokerLink) => Promise<T>,
): Promise<T> {
  const attempts = Array.from(links, (link) => () => attempt(link))
  const outcome = await hedged(cluster.ports.clock, attempts, HEDGE_PATIENCE_MS)
  if (outcome.kind === 'answered') return outcome.value
  throw (
    outcome.errors.find((error) => !(error instanceof ClientError && error.retriable)) ?? outcome.errors[0]!
  )
}
