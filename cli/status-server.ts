/** A small HTTP server for a few pages of plain text, without authentication. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'

export interface StatusServer {
  /** The bound port, which is useful if port 0 was requested. */
  readonly port: number
  close(): Promise<void>
}

export type Page = readonly [status: number, text: string]

/** The connection limit. It is low, because only a few scrapers and probes connect. */
const CONNECTIONS_MAX = 64
const IDLE_MS = 10_000

/**
 * @param pages - By path.
 * @param idleMs - A connection without traffic is closed after this time, also while its page is awaited.
 * @throws {Error} If the address cannot be bound.
 */
export async function serveStatus(
  { host, port }: { readonly host: string; readonly port: number },
  pages: ReadonlyMap<string, () => Page | Promise<Page>>,
  idleMs = IDLE_MS,
): Promise<StatusServer> {
  const respond = async (method = '', target = ''): Promise<Page> => {
    const page = pages.get(target.split('?', 1)[0]!)
    if (page === undefined) return [404, `Not found; try ${[...pages.keys()].join(' or ')}\n`]
    if (method !== 'GET' && method !== 'HEAD') return [405, 'Use GET\n']
    try {
      return await page()
    } catch (error) {
      return [500, `Cannot read the status: ${(error as Error).message}\n`]
    }
  }
  const server = createServer({ requestTimeout: IDLE_MS, headersTimeout: IDLE_MS }, (request, response) => {
    const headers = { 'content-type': 'text/plain; version=0.0.4; charset=utf-8', allow: 'GET, HEAD' }
    void respond(request.method, request.url).then(([status, text]) =>
      response.writeHead(status, headers).end(text),
    )
  })
  server.maxConnections = CONNECTIONS_MAX
  server.timeout = idleMs
  await once(server.listen(port, host.replace(/^\[(.*)\]$/, '$1')), 'listening')
  // A connection that cannot be accepted must not stop the process; its client reports it.
  server.on('error', () => undefined)
  return {
    port: (server.address() as AddressInfo).port,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve())
        server.closeAllConnections()
      }),
  }
}
