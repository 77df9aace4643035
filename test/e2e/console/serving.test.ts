/** What a broker serves of the console, and which pages it lets connect. */
import { once } from 'node:events'
import { expect, it, onTestFinished } from 'vitest'
import { WebSocket } from 'ws'
import { respondWithConsole } from '../../../src/broker/network/console-page.ts'
import { startBroker } from '../../../src/testing.ts'
import { MAIN } from '../../support/broker-process.ts'
import { LineProcess } from '../../support/child-process.ts'

async function start(settings) {
  const broker = await startBroker({ settings: { 'websocket.origins': '', ...settings } })
  onTestFinished(() => broker.close())
  return `http://${broker.bootstrap}`
}

async function upgrade(url, origin, headers = {}) {
  const socket = new WebSocket(url.replace('http', 'ws'), 'kafka', { origin, headers })
  const outcome = await once(socket, 'open').then(
    () => 'open',
    (error) => error.message.slice(-3),
  )
  socket.terminate()
  return outcome
}

it('serves the page under a strict policy, and only the files of the console', async () => {
  const url = await start({ 'websocket.path': '/"><script>' })
  const page = await fetch(url)
  expect(page.headers.get('content-security-policy')).toMatch(
    /^default-src 'none'; script-src 'self' 'wasm-unsafe-eval';/,
  )
  const html = await page.text()
  expect(html.match(/<script/g)).toHaveLength(1)
  for (const [, path] of html.matchAll(/(?:href|src)="([^"]+)"/g)) {
    const file = await fetch(`${url}/${path}`)
    expect([file.status, file.headers.get('content-encoding')]).toEqual([200, 'gzip'])
    expect((await file.text()).length).toBeGreaterThan(100)
    expect((await fetch(file.url, { headers: { 'if-none-match': file.headers.get('etag') } })).status).toBe(
      304,
    )
  }
  for (const path of ['/console/', '/console/LICENSES.md']) expect((await fetch(url + path)).status).toBe(404)
  expect((await fetch(`${url}/console/..%2flib%2findex.js`)).status).toBe(400)
  expect((await fetch(url, { method: 'POST' })).status).toBe(405)
})

it('admits its own page, but not another port or a rebound name', async () => {
  const url = await start({})
  const rebound = `rebound.example:${new URL(url).port}`
  expect(await upgrade(url, url)).toBe('open')
  expect(await upgrade(url, 'http://127.0.0.1:1')).toBe('403')
  expect(await upgrade(url, `http://${rebound}`, { host: rebound })).toBe('403')
})

it('serves and admits nothing when it is off', async () => {
  const url = await start({ 'console.mode': 'off' })
  for (const path of ['/', '/console/millrace-console.js']) expect((await fetch(url + path)).status).toBe(404)
  expect(await upgrade(url, url)).toBe('403')
})

it('explains a missing build', async () => {
  const response = await respondWithConsole(
    { method: 'GET', path: '/', headers: new Map() },
    {},
    async () => null,
  )
  expect(response).toMatchObject({ status: 404, body: expect.stringContaining('npm run build') })
})

it('prints an address at which the console opens', async () => {
  const broker = new LineProcess(process.execPath, [MAIN, 'start', '--ephemeral', '--port', '0'])
  onTestFinished(() => broker.kill('SIGKILL'))
  let line = ''
  while (!/Console|Stop it/.test(line)) line = await broker.line()
  const [url] = /http:\/\/localhost:\d+\//.exec(line)
  expect(await (await fetch(url.replace('localhost', '127.0.0.1'))).text()).toContain(
    '<title>Millrace</title>',
  )
})
