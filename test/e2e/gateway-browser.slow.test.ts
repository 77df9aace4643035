/** Event streams in Chromium: behind the manual's nginx configuration, from other sites, and in the example. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { chromium as playwright } from 'playwright-core'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { Client, createToken } from '../../src/index.ts'
import { startBroker } from '../../src/testing.ts'
import { LineProcess, run } from '../support/child-process.ts'
import { ClusterProcesses, until } from '../support/cluster-processes.ts'
import { startNginx } from '../support/nginx.ts'
import { chromium, nginx, skipUnless } from '../support/programs.ts'
import { REPOSITORY } from '../support/repository.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const secret = 's'.repeat(40)
const PATIENCE_MS = 90_000
const program = chromium()

skipUnless(program)('in Chromium', () => {
  let browser
  beforeAll(async () => {
    const executablePath = (await run('which', [program.command])).out.toString().trim()
    const args = [
      '--no-proxy-server',
      '--host-resolver-rules=MAP *.example 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1',
    ]
    browser = await playwright.launch({ executablePath, args })
  }, PATIENCE_MS)
  afterAll(() => browser.close(), PATIENCE_MS)
  const visit = async (url) => {
    const page = await browser.newPage()
    onTestFinished(() => page.close())
    page.setDefaultTimeout(PATIENCE_MS)
    await page.goto(url)
    return page
  }

  skipUnless(nginx())('behind nginx', () => {
    it(
      'a page of another origin keeps retrying while no broker is reachable',
      async () => {
        const down = createServer(({ socket }) => socket.destroy()).listen(0, '127.0.0.1')
        onTestFinished(() => void down.close())
        await once(down, 'listening')
        const { url } = await startNginx(Array(3).fill(`127.0.0.1:${down.address().port}`))
        const page = await visit(url.replace('127.0.0.1', 'app.example'))
        const state = await page.evaluate(`new Promise((end) => {
        new EventSource('${url}/topics/t/events').onerror = ({ target }) => end(target.readyState)
      })`)
        expect(state).toBe(await page.evaluate('EventSource.CONNECTING'))
      },
      PATIENCE_MS,
    )

    it('a page follows one key through the kill of its broker, a rolling restart and token expiry', async () => {
      const cluster = await ClusterProcesses.forTest({
        directory: temporaryDirectory('gateway'),
        logLevel: 'info',
        settings: {
          'http.gateway.enable': 'true',
          'broker.session.timeout.ms': '6000',
          'controller.quorum.fetch.timeout.ms': '3000',
          'replica.lag.time.max.ms': '6000',
          'listener.security.protocol.map': 'any:SASL_PLAINTEXT',
          'authorizer.class.name': '',
          'sasl.enabled.mechanisms': 'PLAIN,OAUTHBEARER',
          'sasl.bootstrap.users': `admin="${secret}"`,
          'sasl.token.secrets': secret,
          'cluster.secret': 'c'.repeat(40),
        },
        awaitsMetadata: false,
      })
      const client = new Client({
        bootstrap: cluster.bootstrap,
        sasl: { mechanism: 'PLAIN', username: 'admin', password: secret },
      })
      await client
        .admin()
        .createTopics([{ name: 'inbox', partitions: 3, configs: { 'deduplication.window.ms': '600000' } }])
      await client.close()
      const ask = (id, path) =>
        fetch(`http://${cluster.bootstrap[id - 1]}${path}`, {
          headers: { authorization: `Basic ${btoa(`admin:${secret}`)}` },
        })
      const proxy = await startNginx(cluster.bootstrap)
      const tokens = []
      const issue = async (lifetimeMs, scope = { keys: ['me'] }) => {
        tokens.push(await createToken({ secret, user: 'web', topics: ['inbox'], lifetimeMs, ...scope }))
        return tokens.at(-1)
      }
      const page = await visit(proxy.url)
      await page.exposeFunction('issue', issue)
      await page.evaluate(`(async () => {
        window.seen = { plain: [], helper: [], connections: 0 }
        const events = new EventSource('/topics/inbox/events?key=me&token=' + (await issue(600000)))
        events.onmessage = ({ data }) => seen.plain.push(JSON.parse(data).value)
        events.addEventListener('reset', ({ data }) => seen.plain.push(data))
        await new Promise((ready) => events.addEventListener('ready', () => ready(seen.connections++)))
      })()`)
      const metrics = await Promise.all(cluster.nodeIds.map(async (id) => (await ask(id, '/metrics')).text()))
      const own = 1 + metrics.findIndex((text) => text.includes('\nmillrace_gateway_streams 1'))
      await page.evaluate(`import('/events.js').then(({ follow }) => new Promise((onReady) => {
        follow('/topics/inbox/events', { token: () => issue(5000), onReady, onRecord: ({ value }) => seen.helper.push(value) })
          .catch((error) => seen.helper.push(error.message))
      }))`)

      const authorization = `Bearer ${await issue(600_000, { operations: ['WRITE'] })}`
      const written = []
      let isWriting = true
      onTestFinished(() => void (isWriting = false))
      const writing = (async () => {
        for (let index = 0, status = 0; isWriting || status !== 200; await sleep(40)) {
          const [key, body] = [index % 3 === 0 ? 'other' : 'me', String(index)]
          const headers = { authorization, 'content-type': 'application/json', 'idempotency-key': body }
          const response = await fetch(`${proxy.url}/topics/inbox?key=${key}`, {
            method: 'POST',
            headers,
            body,
          })
          status = response.status
          expect([200, 502, 503, 504], await response.text()).toContain(status)
          if (status === 200 && index++ % 3 !== 0) written.push(body)
        }
      })()
      const untilSeen = (count) =>
        until(
          `the page has ${count} records`,
          () => page.evaluate(`Math.min(seen.plain.length, seen.helper.length) >= ${count}`),
          PATIENCE_MS,
        )
      await untilSeen(3)
      for (const [id, end] of [[own, 'kill'], ...cluster.nodeIds.map((each) => [each, 'stop'])]) {
        await cluster.broker(id)[end]()
        await untilSeen(written.length + 3)
        await cluster.broker(id).restart()
        await until('it is in sync', async () => (await ask(id, '/syncz')).ok, PATIENCE_MS)
      }
      await until('two tokens have expired', () => tokens.length >= 5, PATIENCE_MS)
      await untilSeen(written.length + 3)
      isWriting = false
      await writing
      await untilSeen(written.length)

      const seen = await page.evaluate('seen')
      expect(seen).toMatchObject({ plain: written, helper: written })
      expect(seen.connections).toBeGreaterThanOrEqual(3)
      const logs = proxy.log() + cluster.nodeIds.flatMap((id) => cluster.broker(id).log).join()
      expect(tokens.filter((token) => logs.includes(token))).toEqual([])
      expect(cluster.errors).toEqual([])
    }, 400_000)
  })

  it("another site's page can neither read nor write, also after DNS rebinding", async () => {
    const broker = await startBroker({
      settings: {
        'http.gateway.enable': true,
        'http.gateway.stream.topics': '*',
        'http.gateway.post.topics': '*',
      },
    })
    onTestFinished(() => broker.close())
    const client = new Client({ bootstrap: broker.bootstrap })
    onTestFinished(() => client.close())
    await client.admin().createTopics([{ name: 't' }])
    const site = createServer((_, response) => response.end('site')).listen(0, '127.0.0.1')
    onTestFinished(() => void site.close())
    await once(site, 'listening')
    const { port } = new URL(`http://${broker.bootstrap}`)
    const attempt = async (from, to = `http://127.0.0.1:${port}`) =>
      (await visit(from)).evaluate(`(async () => {
        for (const mode of ['cors', 'no-cors'])
          await fetch('${to}/topics/t', { mode, method: 'POST', headers: { 'content-type': 'application/json', traceparent: '1' }, body: '1' }).catch(() => {})
        return new Promise((end) => Object.assign(new EventSource('${to}/topics/t/events'), { onopen: () => end(true), onerror: () => end(false) }))
      })()`)
    expect(await attempt(`http://other.example:${site.address().port}`)).toBe(false)
    expect(await attempt(`http://other.example:${port}/healthz`, '')).toBe(false)
    expect(await attempt(`http://127.0.0.1:${site.address().port}`)).toBe(true)
    expect(await client.producer().send({ topic: 't', value: '' })).toMatchObject({ offset: 1 })
  })

  it('examples/live-inbox.mjs shows what its curl command writes', async () => {
    const example = new LineProcess(process.execPath, [join(REPOSITORY, 'examples/live-inbox.mjs')])
    onTestFinished(() => example.kill('SIGKILL'))
    const page = await visit(await example.line())
    await run('sh', ['-c', await example.line((line) => line.startsWith('curl'))])
    expect(await page.getByRole('listitem').textContent()).toBe('Shipped')
  })
})
