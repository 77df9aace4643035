/**
 * Recognizes the console's page by its Origin, so that it can connect to every broker without an entry in
 * `websocket.origins`. An origin qualifies only if this cluster serves it: the port matters, and on a TLS listener so does
 * the scheme, since a plain HTTP page could be forged and would get the visitor's client certificate.
 */
import { isLoopbackHost } from '../config/listener-spec.ts'
import type { ClientAddress } from '../config/client-addresses.ts'

const LOOPBACK_NAMES = ['localhost', '127.0.0.1', '[::1]']

export interface ConsoleAddresses {
  readonly usesTls: boolean
  /** The request's Host header, already checked against DNS rebinding. */
  readonly host: string
  /** The addresses that the brokers advertise for this listener. */
  readonly advertised: readonly ClientAddress[]
}

export function isConsoleOrigin(origin: string, { usesTls, host, advertised }: ConsoleAddresses): boolean {
  // For a browser on another machine, a loopback address belongs to some other server.
  const isLocal = isLoopbackHost(host.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1'))
  const reachable = advertised.filter((address) => isLocal || !isLoopbackHost(address.host))
  const authorities = [host, ...reachable.flatMap(authoritiesOf)]
  // A proxy may terminate TLS in front of a plaintext listener.
  const schemes = usesTls ? ['https'] : ['http', 'https']
  return schemes
    .flatMap((scheme) => authorities.map((authority) => `${scheme}://${authority}`))
    .some((url) => URL.canParse(url) && new URL(url).origin === origin)
}

/** Whether a `Host` header is one of these addresses. */
export function isAdvertisedHost(host: string, advertised: readonly ClientAddress[]): boolean {
  const names = [host, `${host}:80`, `${host}:443`].map((name) => name.toLowerCase())
  return advertised.flatMap(authoritiesOf).some((authority) => names.includes(authority.toLowerCase()))
}

function authoritiesOf({ host, port }: ClientAddress): string[] {
  const names = [host.includes(':') ? `[${host}]` : host, ...(isLoopbackHost(host) ? LOOPBACK_NAMES : [])]
  return names.map((name) => `${name}:${port}`)
}
