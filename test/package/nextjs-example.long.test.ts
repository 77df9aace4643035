/** examples/nextjs from the tarball: its standalone output in Chromium, on a broker with the guide's ACLs. Needs a registry. */
import { randomUUID } from 'node:crypto'
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { chromium as playwright } from 'playwright-core'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { Client, silentLogger } from '../../src/index.ts'
import { recipeOf } from '../compat/support/recipe.ts'
import { LineProcess, run } from '../support/child-process.ts'
import { reservePorts } from '../support/free-ports.ts'
import { startNginx } from '../support/nginx.ts'
import { chromium, nginx, skipUnless } from '../support/programs.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'
import { packCheckout, succeed } from './installation.ts'

const LONG = { timeout: 900_000 }
const WAIT_MS = 120_000
const HOST = '127.0.0.1'
const COMMAND = 'node_modules/millrace/dist/cli/main.js'
const DELIVERY_LIMIT = 3
const password = randomUUID()
const secret = randomUUID()
const data = temporaryDirectory('nextjs-broker')
const project = temporaryDirectory('nextjs')
const [brokerPort, webPort] = await reservePorts(2)
const site = `http://${HOST}:${webPort}`
const gateway = `http://${HOST}:${brokerPort}`
const env = { BOOTSTRAP: `${HOST}:${brokerPort}`, BROKER_PASSWORD: password, NEXT_TELEMETRY_DISABLED: '1' }
const deployed = temporaryDirectory('standalone')
let broker, browser

async function startBroker() {
  const flags = `start --config broker.properties --port ${brokerPort} -o json`.split(' ')
  broker = new LineProcess(process.execPath, [COMMAND, ...flags, '--data-dir', data], {
    cwd: project,
    env: {
      MILLRACE_SASL_BOOTSTRAP_USERS: `app="${password}" admin="${password}"`,
      MILLRACE_SASL_TOKEN_SECRETS: secret,
      MILLRACE_AUTHORIZER_CLASS_NAME: 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      MILLRACE_SUPER_USERS: 'User:admin',
    },
  })
  await broker.line()
}

async function startServer(port, gatewayUrl) {
  const server = new LineProcess(process.execPath, ['server.js'], {
    cwd: deployed,
    env: { ...env, HOSTNAME: HOST, PORT: String(port), TOKEN_SECRET: secret, GATEWAY_URL: gatewayUrl },
  })
  await server.line((line) => line.includes('Ready'))
  return server
}

async function runNode(args, variables) {
  const { code, out, err } = await run(process.execPath, args, { cwd: project, env: variables })
  expect(code, `${args.join(' ')}\n${out}\n${err}`).toBe(0)
  return out.toString()
}

const millrace = (...args) =>
  runNode([COMMAND, '-b', env.BOOTSTRAP, '--username', 'admin', ...args], { MILLRACE_PASSWORD: password })

beforeAll(async () => {
  const tarball = await packCheckout()
  await succeed(project, 'tar', '-xzf', tarball, '--strip-components=3', 'package/examples/nextjs')
  await succeed(project, 'npm', 'install', '--ignore-scripts', tarball)
  // It also checks the example's types, and has neither a broker nor a secret.
  await runNode(['node_modules/next/dist/bin/next', 'build'], {
    NODE_ENV: 'production',
    NEXT_TELEMETRY_DISABLED: '1',
  })
  // Away from the project, whose node_modules would make up for a missing package.
  cpSync(join(project, '.next/standalone'), deployed, { recursive: true, verbatimSymlinks: true })
  cpSync(join(project, '.next/static'), join(deployed, '.next/static'), { recursive: true })

  await startBroker()
  for (const line of recipeOf('nextjs.md', 'acl add').trim().split('\n'))
    await millrace(...line.split(' ').slice(1))
  await startServer(webPort, gateway)
  browser = await playwright.launch({
    executablePath: (await run('which', [chromium().command])).out.toString().trim(),
    args: ['--no-proxy-server', `--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE ${HOST}`],
  })
}, LONG.timeout)
afterAll(() => browser?.close(), WAIT_MS)

function startWorker() {
  const worker = new LineProcess(process.execPath, ['worker.ts'], { cwd: project, env })
  onTestFinished(() => worker.kill('SIGKILL'))
  return worker
}

/** Submits the form as a new user. */
async function createReport(title, pages, origin = site) {
  const page = await browser.newPage()
  onTestFinished(() => page.close())
  page.setDefaultTimeout(WAIT_MS)
  await page.goto(origin)
  await page.getByLabel('Title').fill(title)
  await page.getByLabel('Pages').fill(String(pages))
  await page.getByRole('button').click()
  await page.waitForURL(/\/reports\/./)
  return page
}

const expectStatus = (page, status) =>
  expect.poll(() => page.getByRole('status').textContent(), { timeout: WAIT_MS }).toMatch(status)
const waitForProgress = (page) => page.waitForFunction('document.querySelector("progress")?.value > 0')
/** The page's own request, with its cookie. */
const fetchIn = (page, url) =>
  page.evaluate(
    (target) =>
      fetch(target).then(async (response) => ({ status: response.status, text: await response.text() })),
    url,
  )

it('shows a job that waits, its progress and its result, also after a reload', LONG, async () => {
  const page = await createReport('Sales', 10)
  await expectStatus(page, 'Waiting')
  const worker = startWorker()
  await waitForProgress(page)
  await expectStatus(page, 'Completed: Sales has 10 pages')
  await page.reload()
  await expectStatus(page, 'Completed: Sales has 10 pages')
  expect(await worker.kill('SIGTERM')).toEqual({ code: 0, signal: null })
})

it("shows the handler's error", LONG, async () => {
  startWorker()
  await expectStatus(await createReport('Long', 101), /^Failed: .*at most 100 pages/)
})

it('ignores the result of an older job of its name', LONG, async () => {
  startWorker()
  const page = await createReport('Old', 20)
  await waitForProgress(page)
  const sasl = { mechanism: 'SCRAM-SHA-256', username: 'app', password }
  const client = new Client({ bootstrap: env.BOOTSTRAP, sasl, logger: silentLogger })
  onTestFinished(() => client.close())
  const reports = client.jobs('reports')
  const [{ name }] = await reports.list({ states: ['running'] })
  await reports.add({ title: 'New', pages: 1 }, { name, ifExists: 'replace' })
  await page.reload()
  await expectStatus(page, 'Completed: New has 1 pages')
})

it('shows the result of a job whose worker crashed', LONG, async () => {
  const worker = startWorker()
  const page = await createReport('Stock', 20)
  await waitForProgress(page)
  await worker.kill('SIGKILL')
  await expectStatus(page, 'Running')
  startWorker()
  await expectStatus(page, 'Completed: Stock has 20 pages')
})

it(
  'shows the failure of a job that crashes its worker until it is a dead letter, and its redrive',
  LONG,
  async () => {
    const page = await createReport('Poison', 20)
    for (let attempt = 0; attempt < DELIVERY_LIMIT; attempt++) {
      const worker = startWorker()
      await worker.line((line) => line.includes('Poison'))
      await waitForProgress(page)
      await worker.kill('SIGKILL')
    }
    // No worker is left to report it.
    await expectStatus(page, /^Failed: \w/)
    await page.reload()
    await expectStatus(page, /^Failed: \w/)
    expect(await millrace('consume', 'reports-dead-letters', '--exit-at-end')).toContain('Poison')

    await millrace('queue', 'redrive', 'reports', '--yes')
    startWorker()
    await expectStatus(page, 'Completed: Poison has 20 pages')
  },
)

it('continues through a restart of the broker, without a restart of anything else', LONG, async () => {
  startWorker()
  const page = await createReport('Costs', 20)
  await waitForProgress(page)
  await broker.kill('SIGKILL')
  await page.getByText('Reconnecting').waitFor()
  await startBroker()
  await expectStatus(page, 'Completed: Costs has 20 pages')
  expect(await page.getByText('Reconnecting').count()).toBe(0)
  await expectStatus(await createReport('Later', 1), 'Completed: Later has 1 pages')
})

skipUnless(nginx())('behind nginx', () => {
  it('follows a job through a restart of the broker, and fails a reload meanwhile', LONG, async () => {
    const [port, innerPort] = await reservePorts(2)
    const origin = `http://${HOST}:${port}`
    const server = await startServer(innerPort, origin)
    onTestFinished(() => server.kill('SIGKILL'))
    await startNginx(Array(3).fill(env.BOOTSTRAP), { port, root: `proxy_pass http://${HOST}:${innerPort};` })
    startWorker()
    const page = await createReport('Proxied', 20, origin)
    await waitForProgress(page)
    await broker.kill('SIGKILL')
    expect((await fetchIn(page, page.url())).status).toBe(500)
    await startBroker()
    await expectStatus(page, 'Completed: Proxied has 20 pages')
    expect((await fetchIn(page, page.url())).text).toContain('Completed: Proxied has 20 pages')
  })
})

it("gives a token only to a job's owner, and it reads no other job", LONG, async () => {
  startWorker()
  const other = await createReport('Theirs', 1)
  await expectStatus(other, 'Completed')
  const own = await createReport('Mine', 1)
  await expectStatus(own, 'Completed')
  for (const url of [other.url(), `${other.url()}/token`]) {
    expect((await fetchIn(own, url)).status).toBe(404)
    expect((await fetch(url)).status).toBe(404)
  }

  const streamOf = async (page) => {
    const [request] = await Promise.all([
      page.waitForRequest((each) => each.url().startsWith(gateway)),
      page.reload(),
    ])
    return request.url()
  }
  const { text: token } = await fetchIn(own, `${own.url()}/token`)
  const open = (url) =>
    fetch(url, { headers: { authorization: `Bearer ${token}` }, signal: AbortSignal.timeout(WAIT_MS) })
  const readUntilOwnResult = async (url) => {
    let events = ''
    for await (const chunk of (await open(url)).body.pipeThrough(new TextDecoderStream()))
      if ((events += chunk).includes('Mine has')) break
    return events
  }
  const everyKey = new URL(await streamOf(own))
  everyKey.search = '?from=beginning'
  const events = await readUntilOwnResult(everyKey)
  expect(events).toContain('Mine has')
  expect(events).not.toContain('Theirs')
  expect((await open(await streamOf(other))).status).toBe(403)
  expect((await open(`${gateway}/topics/reports/events`)).status).toBe(403)
})

it('adds no job for an invalid form, or one of another site', LONG, async () => {
  const post = async (body, headers) =>
    (await fetch(`${site}/reports`, { method: 'POST', body, headers, redirect: 'manual' })).status
  expect(await post('no form')).toBe(400)
  expect(await post(new URLSearchParams({ title: 'Half', pages: '0.5' }))).toBe(400)
  expect(
    await post(new URLSearchParams({ title: 'Foreign', pages: '1' }), { 'sec-fetch-site': 'cross-site' }),
  ).toBe(403)
})
