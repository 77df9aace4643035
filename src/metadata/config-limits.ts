/** Connection limits. They can be set statically, and changed at run time for one broker or for all. */
import type { ClusterImage } from './cluster-image.ts'
import { brokerLayers, resolveConfigs } from './config-resolution.ts'
import { defineConfig, intConfig, splitList, type ConfigEntries, type ConfigOf } from './config-table.ts'

export const connectionLimitShape = {
  connectionsMax: intConfig({
    name: 'max.connections',
    min: 1, // Kafka allows 0, which would also lock out the client that has to undo it.
    fallback: '10000',
    documentation:
      'Maximum open connections per listener. Further connections are closed. While scoped tokens or event streams fill it, other clients may exceed it by a tenth, or by 16 if that is more.',
  }),
  connectionsPerAddressMax: intConfig({
    name: 'max.connections.per.ip',
    min: 0,
    fallback: '10000',
    documentation: 'Maximum open connections per listener from one IP address. 0 requires overrides.',
  }),
  connectionsPerAddressOverrides: defineConfig(
    {
      name: 'max.connections.per.ip.overrides',
      fallback: '',
      documentation:
        'Replaces max.connections.per.ip for the listed addresses. Host names are not supported.',
    },
    'string',
    'a list of IP_ADDRESS:COUNT',
    parseOverrides,
  ),
  connectionsPerSecondMax: intConfig({
    name: 'max.connection.creation.rate',
    min: 1,
    fallback: '5000', // A new connection costs about 50 µs, so at the default rate a flood takes a quarter of a core, and 1,000 clients can still reconnect at once.
    documentation: 'Maximum new connections per second and listener. Further connections are closed.',
  }),
} as const

export type ConnectionLimits = ConfigOf<typeof connectionLimitShape>

/** The limits in effect on a broker. */
export function connectionLimitsOf(
  image: ClusterImage,
  nodeId: number,
  staticEntries: ConfigEntries,
): ConnectionLimits {
  return resolveConfigs(connectionLimitShape, brokerLayers(image, nodeId, staticEntries))
}

/** The error message for per-address limits that would reject every client, or null. */
export function findLockout(limits: ConnectionLimits): string | null {
  if (limits.connectionsPerAddressMax > 0 || limits.connectionsPerAddressOverrides.size > 0) return null
  return 'Cannot set max.connections.per.ip to 0: no client could connect. Set max.connections.per.ip.overrides as well'
}

function parseOverrides(text: string): ReadonlyMap<string, number> | undefined {
  const overrides = new Map<string, number>()
  for (const item of splitList(text)) {
    const [, host, count] = /^\[?([\da-f:.]+)\]?\s*:\s*(\d{1,10})$/i.exec(item) ?? []
    const address = host === undefined ? undefined : canonicalAddress(host)
    if (address === undefined) return undefined
    overrides.set(address, Number(count))
  }
  return overrides
}

/** An IP address in the form that sockets report, or undefined for anything else. */
export function canonicalAddress(host: string): string | undefined {
  const ipv4 = /^(?:::ffff:)?(\d{1,3}(?:\.\d{1,3}){3})$/i.exec(host)?.[1]?.split('.').map(Number)
  if (ipv4 !== undefined) return ipv4.every((part) => part <= 255) ? ipv4.join('.') : undefined
  if (!/^[\da-f:.]+$/i.test(host)) return undefined
  const url = `http://[${host}]`
  return URL.canParse(url) ? new URL(url).hostname.slice(1, -1) : undefined
}
