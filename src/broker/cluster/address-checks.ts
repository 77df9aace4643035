/**
 * Connects once to each node that this one may need later, so that the node's IP address is already known if DNS fails
 * (rpc/verified-addresses.ts). Two followers otherwise have no connection until their leader or the controller stops. Control plane.
 */
import type { Cancel, Clock } from '../../env/index.ts'
import { liveBrokers, type ClusterImage } from '../../metadata/cluster-image.ts'
import type { Peers } from '../../rpc/peers.ts'

const INTERVAL_MS = 1000
/** A failed address check is repeated after this time, because DNS may still return a node's former address for a while. */
const RETRY_MS = 5000
/** A node is checked again after this time, or when it has registered again. */
const REPEAT_MS = 60_000

interface Options {
  readonly nodeId: number
  readonly peers: Pick<Peers, 'verifyAddress'>
  readonly image: () => ClusterImage
  readonly voterIds: () => readonly number[]
  /** Whether the brokers' addresses are checked as well as the voters'. A dedicated controller needs only the voters. */
  readonly needsBrokers: boolean
}

export function keepAddressesVerified(clock: Clock, options: Options): Cancel {
  const { nodeId, peers, voterIds, needsBrokers } = options
  const checks = new Map<number, { readonly brokerEpoch: number | undefined; nextMs: number }>()
  let cancel: Cancel
  const checkDue = (): void => {
    const image = options.image()
    const ids = new Set([...voterIds(), ...(needsBrokers ? liveBrokers(image).map(({ id }) => id) : [])])
    ids.delete(nodeId)
    for (const id of checks.keys()) if (!ids.has(id)) checks.delete(id)
    const nowMs = clock.monotonicMs()
    for (const id of ids) {
      const brokerEpoch = image.brokers.get(id)?.epoch
      const last = checks.get(id)
      if (last !== undefined && last.brokerEpoch === brokerEpoch && nowMs < last.nextMs) continue
      const check = { brokerEpoch, nextMs: nowMs + RETRY_MS }
      checks.set(id, check)
      void peers.verifyAddress(id).then((isVerified) => {
        if (isVerified) check.nextMs = nowMs + REPEAT_MS
      })
    }
    cancel = clock.after(INTERVAL_MS, checkDue)
  }
  cancel = clock.after(INTERVAL_MS, checkDue)
  return () => cancel()
}
