/** Upgrade offers and kept connections, as clients and load balancers use them. */
import { describe, expect, it } from 'vitest'
import { listen, OK, PATIENT, UPGRADE } from './support.ts'

const GET = 'GET /a HTTP/1.1\r\nHost: a\r\n\r\n'

describe('an upgrade offer', () => {
  it.each([
    ['GET', 'TLS/1.2'],
    ['POST', 'TLS/1.2'],
    ['POST', 'h2c, TLS/1.3'],
    ['POST', 'websocket'],
    ['GET', 'websocket'],
  ])('leaves a %s with a late body an ordinary request: %s', async (method, offer) => {
    let isReading = false
    const { open, log } = await listen({
      async http({ readBody }) {
        isReading = true
        return { ...OK, body: await readBody(10) }
      },
    })
    const { socket, ask } = await open()
    socket.write(
      `${method} / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: ${offer}\r\nContent-Length: 4\r\n\r\n`,
    )
    await expect.poll(() => isReading || socket.destroyed, PATIENT).toBe(true)
    expect(await ask('body')).toMatch(/^HTTP\/1.1 200 .*body$/s)
    expect(await ask(GET)).toMatch(/^HTTP\/1.1 200 /)
    expect(log).toEqual([])
  })

  it('of TLS without a body is ignored', async () => {
    const { ask } = await (await listen()).open()
    const request =
      'GET /a HTTP/1.1\r\nHost: a\r\nConnection: keep-alive, Upgrade\r\nUpgrade: TLS/1.2\r\n\r\n'
    expect([await ask(request), await ask(request)]).toEqual(
      Array(2).fill(expect.stringMatching(/ 200 .*ok$/s)),
    )
  })

  it('whose body is announced by a header beyond the limit is refused', async () => {
    const { open, log } = await listen()
    const headers = Array.from({ length: 200 }, (_, index) => `X-${index}: a\r\n`).join('')
    expect(await (await open()).ask(`${UPGRADE}${headers}Content-Length: 4\r\n\r\n`)).toMatch(
      /^HTTP\/1.1 431 /,
    )
    expect(log).toEqual([])
  })

  it('of a WebSocket without a body is taken, also on a connection that a proxy has used before', async () => {
    const { open, advance } = await listen()
    const { ask } = await open()
    await ask(GET)
    await advance(100_000)
    expect(await ask(`${UPGRADE}Content-Length: 0\r\n\r\n`)).toMatch(/^HTTP\/1.1 101 /)
    expect(await ask('\x82\x82\0\0\0\0hi')).toBe('\x82\x02hi')
  })

  it('of a WebSocket is refused behind a request in progress', async () => {
    const { ask } = await (await listen({ http: () => new Promise(() => undefined) })).open()
    expect(await ask(`${GET}${UPGRADE}\r\n`)).toMatch(/^HTTP\/1.1 400 /)
  })
})

describe('a kept connection', () => {
  it('stays for the time that it announces, and no longer', async () => {
    const { open, advance } = await listen({ httpIdleMs: 620_000 })
    const { ask, closed } = await open()
    expect(await ask(GET)).toContain('Keep-Alive: timeout=620\r\n')
    await advance(620_000)
    expect(await ask(GET)).toMatch(/^HTTP\/1.1 200 /)
    await advance(630_000)
    await closed
  })

  it.each(['connectionsMax', 'connectionsPerAddressMax'])(
    'gives way at %s once it has been idle for 30 s',
    async (limit) => {
      const { open, advance } = await listen({ limits: { [limit]: 2 } })
      const [used, idle] = [await open(), await open()]
      await used.ask(GET)
      await idle.ask(GET)
      await advance(29_000)
      expect(await (await open()).ask(GET)).toBe('closed')
      await advance(2000)
      await used.ask(GET)

      expect(await (await open()).ask(GET)).toMatch(/^HTTP\/1.1 200 /)
      await idle.closed
      expect(await used.ask(GET)).toMatch(/^HTTP\/1.1 200 /)
    },
  )
})
