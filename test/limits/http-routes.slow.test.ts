/** The schema registry's HTTP routes stay within the bounds of docs/reference/limits.md. The cases come from its route table. */
import { once } from 'node:events'
import { connect } from 'node:net'
import { describe, expect, it, onTestFinished } from 'vitest'
import { REGISTRY_ROUTES } from '../../src/services/registry/registry-routes.ts'
import { PASSWORD } from '../broker/authorization/support.ts'
import { PREFIX } from './oversized-requests.ts'
import { startSmallBroker } from './small-heap.ts'

const MIB = 1024 * 1024
const SUBJECT = `${PREFIX}0-value`
const times = (length, make) => Array.from({ length }, (_, index) => make(index))
const authorization = (user) => `Basic ${btoa(`${user}:${PASSWORD}`)}`
const large = (serial) => ({
  schema: JSON.stringify({ type: 'record', name: 'R', doc: `€${serial}`.padEnd(1_000_000, 'a'), fields: [] }),
})
const pathOf = ({ path }, given = {}) =>
  path.replace(/:(\w+)/g, (_, name) => given[name] ?? { subject: SUBJECT, version: 1, id: 1 }[name])

async function start() {
  const host = await startSmallBroker()
  const send = async (user, method, path, body) => {
    const headers = { authorization: authorization(user), 'content-type': 'application/json' }
    const response = await fetch(`http://${host.broker.bootstrap}${path}`, {
      method,
      headers,
      body: body && JSON.stringify(body),
    })
    return { status: response.status, text: await response.text() }
  }
  const register = (serial) =>
    send('tenant', 'POST', `/subjects/${PREFIX}${serial}-value/versions`, large(serial))
  return { host, send, register }
}

describe.runIf(process.platform === 'linux')('The HTTP routes of a broker with a heap of 256 MB', () => {
  it('handle oversized parameters and fields at linear cost', async () => {
    const { host, send, register } = await start()
    await register(0)
    const nested = times(5000, () => '[').join('') + times(5000, () => ']').join('')
    const values = [
      '€'.repeat(1_000_000),
      times(4000, (index) => ({ name: `${index}` })),
      Object.fromEntries(times(9000, (index) => [index, 'x'.repeat(300)])),
      JSON.parse(nested.slice(3000, -3000)),
    ]
    const fields =
      'schema schemaType references metadata ruleSet assumed id compatibility defaultRuleSet mode'.split(' ')
    let count = 0
    for (const route of REGISTRY_ROUTES.routes) {
      const cases = [
        ...['subject', 'version', 'id'].map((name) => [pathOf(route, { [name]: '9'.repeat(7000) })]),
        ...['subjectPrefix', 'subject', 'limit', 'format'].map((name) => [
          `${pathOf(route)}?${name}=${'9'.repeat(7000)}`,
        ]),
        [`/contexts/${'c'.repeat(7000)}${pathOf(route)}`],
        ...(/^(POST|PUT)$/.test(route.method) ? fields : []).flatMap((name) =>
          values.map((value) => [pathOf(route), { schema: '"int"', [name]: value }]),
        ),
      ]
      for (const [path, body] of cases) {
        const startMs = host.cpuMs()
        const { status, text } = await send('tenant', route.method, path, body)
        const label = `${route.method} ${path.slice(0, 80)} ${Object.keys(body ?? {}).join()}`
        expect(status, label).toBeLessThan(500)
        expect(text.length, label).toBeLessThan(2 * MIB)
        expect(host.cpuMs() - startMs, label).toBeLessThan(1500)
        count++
      }
    }
    expect(count).toBeGreaterThan(400)
    host.expectHealthy(600)
  }, 300_000)

  it('stop a flood of schemas within the state budget, and hold few responses and bodies that stall', async () => {
    const { host, send, register } = await start()
    let serial = 0
    let last
    while ((last = await register(serial)).status === 200) expect(++serial).toBeLessThan(25)
    expect(last.text).toContain('memory.state.max.bytes')
    expect(await host.budgetBytes('state')).toBeGreaterThan(serial * 2_000_000)
    expect((await send('other', 'POST', '/subjects/other-topic-value/versions', large(-1))).status).toBe(200)

    for (const route of REGISTRY_ROUTES.routes.filter(({ kind }) => kind === 'read')) {
      const body = route.method === 'POST' ? large(0) : undefined
      const path = `${pathOf(route)}?limit=15`
      if ((await send('tenant', route.method, path, body)).text.length < 100_000) continue
      const content = Buffer.from(JSON.stringify(body) ?? '')
      const head = `${route.method} ${path} HTTP/1.1\r\nHost: localhost\r\nAuthorization: ${authorization('tenant')}\r\nContent-Length: ${content.length}\r\n\r\n`
      const sockets = times(60, () => connect(host.broker.port, '127.0.0.1').on('error', () => undefined))
      onTestFinished(() => sockets.forEach((socket) => socket.destroy()))
      await Promise.all(
        sockets.map(
          (socket) => (
            socket.write(head),
            socket.write(content),
            once(socket, 'readable').catch(() => undefined)
          ),
        ),
      )
      expect(await host.budgetBytes('responses'), route.path).toBeLessThan(60 * MIB)
      expect((await send('other', 'GET', '/subjects/other-topic-value/versions/1')).status).toBe(200)
      for (const socket of sockets) socket.destroy()
      await expect.poll(() => host.budgetBytes('responses'), { timeout: 30_000 }).toBe(0)
    }
    await host.expectOtherServed()
    host.expectHealthy(700)
  }, 300_000)
})
