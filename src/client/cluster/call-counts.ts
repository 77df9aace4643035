/**
 * Decides which calls stay on a connection that also carries sends and heartbeats. A broker handles the calls of a connection one
 * at a time, so a burst would keep everything behind it waiting. The rest of a burst takes a second connection.
 *
 * Invariant: once calls of an API have moved, its later ones follow until those have ended, so that they keep their order.
 */
import type { ApiName } from '../../protocol/apis.ts'

/** The most calls of one API in flight on the shared connection. */
const SHARED_MAX = 4

/** The requests that always stay: they belong to their connection, or a broker handles them concurrently, or the client joins them. */
const STAYING: ReadonlySet<ApiName> = new Set([
  ...(['ApiVersions', 'SaslHandshake', 'SaslAuthenticate'] as const),
  ...(['Produce', 'MirrorBatches', 'RestoreBatches'] as const),
  ...(['InitProducerId', 'AddPartitionsToTxn', 'AddOffsetsToTxn', 'TxnOffsetCommit', 'EndTxn'] as const),
  ...([
    'JoinGroup',
    'SyncGroup',
    'Heartbeat',
    'LeaveGroup',
    'ConsumerGroupHeartbeat',
    'OffsetCommit',
  ] as const),
  ...(['ShareGroupHeartbeat', 'ShareFetch', 'ShareAcknowledge'] as const),
  ...(['FindJobs', 'GetKey', 'ChangeKeys', 'RenewLeases', 'RevokeLease'] as const),
])

export interface CallCount {
  shared: number
  moved: number
}

export class CallCounts {
  readonly #counts = new Map<ApiName, CallCount>()

  /** The calls of an API that are in flight, for the caller to update. Null if it never moves. */
  of(api: ApiName): CallCount | null {
    if (STAYING.has(api)) return null
    const count = this.#counts.get(api) ?? { shared: 0, moved: 0 }
    this.#counts.set(api, count)
    return count
  }
}

export function mustMove({ shared, moved }: CallCount): boolean {
  return moved > 0 || shared >= SHARED_MAX
}
