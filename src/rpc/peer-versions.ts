/**
 * API version negotiation between nodes. The accepting node lists the versions that it serves at the end of the
 * handshake, and each request uses the highest version that both nodes support. The list belongs to one connection:
 * the peer may run another release after a reconnect.
 */
import { apiList, type ApiName } from '../protocol/apis.ts'
import { ChannelError } from './client-channel.ts'

export interface ServedApi {
  readonly key: number
  readonly first: number
  readonly last: number
}

/** The API versions that this node announces in its handshakes. */
export const SERVED_APIS: readonly ServedApi[] = apiList.map(({ key, versions }) => ({
  key,
  first: versions.first,
  last: versions.last,
}))

/** The peer does not serve a request. Nothing was sent, and the connection remains usable. */
export class UnsupportedByPeerError extends ChannelError {
  constructor(api: ApiName, nodeId: number, version?: number) {
    const cause =
      version === undefined
        ? 'the nodes have no version of it in common'
        : `that node does not support version ${version}`
    const message = `Cannot send ${api} to node ${nodeId}: ${cause}. Upgrade every node to the same release`
    super('CHANNEL_ABORTED', message, false)
  }
}

/** The API versions that this node and one peer have in common. */
export class PeerVersions {
  readonly #common = new Map<ApiName, { readonly first: number; readonly last: number }>()

  constructor(served: readonly ServedApi[]) {
    const listed = new Map(served.map(({ key, first, last }) => [key, [first, last] as const]))
    for (const { name, key, versions } of apiList) {
      const range = listed.get(key)
      if (range === undefined) continue
      this.#common.set(name, {
        first: Math.max(range[0], versions.first),
        last: Math.min(range[1], versions.last),
      })
    }
  }

  /** @returns `required` if given, otherwise the highest common version; null if the peer does not serve it. */
  choose(api: ApiName, required?: number): number | null {
    const range = this.#common.get(api)
    if (range === undefined) return null
    const version = required ?? range.last
    return range.first <= version && version <= range.last ? version : null
  }
}
