/** Subscribers on raw sockets, of an event stream or a WebSocket, and their publisher. They count records by a byte that only those have. */
import { once } from 'node:events'
import { request, type IncomingMessage } from 'node:http'
import { connect } from 'node:net'

export const PAGE_TOPIC = 'pages'
export const PAGE_RECORD_BYTES = 200
const MARK = '!'
const VALUE = JSON.stringify(MARK.padStart(PAGE_RECORD_BYTES - 2, 'x'))
const CONNECTING_MAX = 50
/** As EventSource sends it. */
const ACCEPT = 'Accept: text/event-stream\r\n'
const UPGRADE =
  'Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n'

export type PageKind = 'ws' | 'topic' | 'own key'

export async function pageLoad({
  port,
  kind,
}: {
  readonly port: number
  readonly kind: PageKind
}): Promise<Record<'growTo' | 'publish', (count: number) => Promise<number>>> {
  const scratch = Buffer.alloc(65_536)
  let pageCount = 0
  let receivedCount = 0
  let expectedCount = 0
  let onReceived = (): void => undefined
  const subscribe = (index: number): Promise<void> =>
    new Promise((resolve) => {
      const callback = (size: number): boolean => {
        resolve()
        const bytes = scratch.subarray(0, size)
        for (let at = bytes.indexOf(MARK); at >= 0; at = bytes.indexOf(MARK, at + 1))
          if (++receivedCount === expectedCount) onReceived()
        return true
      }
      const query = kind === 'own key' ? `?key=user-${index}` : ''
      connect({ host: '127.0.0.1', port, onread: { buffer: scratch, callback } })
        .on('close', () => {
          throw new Error(`Cannot measure: the server has closed subscriber ${index}. Check ulimit -n`)
        })
        .write(
          `GET /topics/${PAGE_TOPIC}/events${query} HTTP/1.1\r\nHost: localhost\r\n${kind === 'ws' ? UPGRADE : ACCEPT}\r\n`,
        )
    })
  const post = async (): Promise<void> => {
    const options = { method: 'POST', headers: { 'content-type': 'application/json' } }
    const sent = request(`http://127.0.0.1:${port}/topics/${PAGE_TOPIC}?key=user-0`, options).end(VALUE)
    const [response] = (await once(sent, 'response')) as [IncomingMessage]
    if (response.statusCode !== 200) throw new Error(`Cannot publish: HTTP ${String(response.statusCode)}`)
    await once(response.resume(), 'end')
  }
  return {
    async growTo(count) {
      const subscribeInTurn = async (): Promise<void> => {
        while (pageCount < count) await subscribe(pageCount++)
      }
      await Promise.all(Array.from({ length: CONNECTING_MAX }, subscribeInTurn))
      return pageCount
    },
    // Each record arrives everywhere before the next is sent, so no server can combine writes.
    async publish(count) {
      const before = receivedCount
      for (let index = 0; index < count; index++) {
        expectedCount += kind === 'own key' ? 1 : pageCount
        await Promise.all([new Promise<void>((resolve) => (onReceived = resolve)), post()])
      }
      return receivedCount - before
    },
  }
}
