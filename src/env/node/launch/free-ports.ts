/** Finds unused ports, for processes that must know each other's addresses before they start. */
import { createServer, type AddressInfo, type Server } from 'node:net'

export const LOOPBACK = '127.0.0.1'

/**
 * Returns `count` unused ports. All are bound at once, so that none is returned twice. Another process may still take one before
 * it is used.
 */
export async function freePorts(count: number, host = LOOPBACK): Promise<number[]> {
  const servers = await Promise.all(
    Array.from(
      { length: count },
      () =>
        new Promise<Server>((resolve, reject) => {
          const server = createServer()
          server.once('error', reject)
          server.listen(0, host, () => resolve(server))
        }),
    ),
  )
  const ports = servers.map((server) => (server.address() as AddressInfo).port)
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))))
  return ports
}
