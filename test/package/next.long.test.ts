/** Routes of a real Next.js application, with no setting for the packages. Needs a registry. */
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { startBroker } from '../../src/testing.ts'
import { LineProcess, run } from '../support/child-process.ts'
import { reservePorts } from '../support/free-ports.ts'
import { REPOSITORY } from '../support/repository.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'
import { emptyProject, packCheckout, succeed } from './installation.ts'

const TIMEOUT_MS = 900_000
const HOST = '127.0.0.1'
const NEXT = 'node_modules/next/dist/bin/next'
/** `agentUpgrade` would look up security advisories on the internet. */
const CONFIG = `export default { output: 'standalone', experimental: { agentUpgrade: false } }`
const ROUTES = { full: 'millrace', node: 'millrace/node', client: 'millrace-client' }

const routeOf = (name) => `
import { Client, text } from '${name}'
export async function POST(request) {
  const { bootstrap, topic } = await request.json()
  const client = new Client({ bootstrap })
  for (const compression of ['none', 'gzip', 'snappy', 'lz4', 'zstd'])
    await client.producer({ compression }).send({ topic, partition: 0, value: compression.repeat(100) })
  let length = 0
  for await (const { value } of client.consumer({ topics: [topic], from: 'beginning', untilEnd: true, value: text }))
    length += value.length
  await client.close()
  return Response.json(length)
}`

let project, broker
let topicCount = 0

beforeAll(async () => {
  project = emptyProject()
  const { out } = await succeed(project, process.execPath, join(REPOSITORY, 'scripts/pack-client.js'))
  const packages = [await packCheckout(), `./${out.trim()}`, 'next@16.5.3', 'react@19', 'react-dom@19']
  await succeed(project, 'npm', 'install', '--ignore-scripts', ...packages)
  writeFileSync(join(project, 'next.config.mjs'), CONFIG)
  for (const [route, name] of Object.entries(ROUTES)) {
    mkdirSync(join(project, 'app', route), { recursive: true })
    writeFileSync(join(project, 'app', route, 'route.js'), routeOf(name))
  }
  broker = await startBroker()
}, TIMEOUT_MS)
afterAll(() => broker?.close())

const envOf = (NODE_ENV) => ({ NODE_ENV, NEXT_TELEMETRY_DISABLED: '1', NO_COLOR: '1' })

async function expectWorkingRoutes(cwd, mode, args) {
  const [port] = await reservePorts(1)
  const env = { ...envOf(mode), HOSTNAME: HOST, PORT: String(port) }
  const server = new LineProcess(process.execPath, args, { cwd, env })
  try {
    await server.line((line) => line.includes('Ready'))
    for (const route of Object.keys(ROUTES))
      for (const bootstrap of [broker.bootstrap, `ws://${broker.bootstrap}`]) {
        const body = JSON.stringify({ bootstrap, topic: `topic-${topicCount++}` })
        const response = await fetch(`http://${HOST}:${port}/${route}`, { method: 'POST', body })
        expect(await response.text(), `${route} ${bootstrap}\n${server.errLines.join('\n')}`).toBe('2100')
      }
  } finally {
    await server.kill('SIGTERM')
  }
}

it('serves the routes under next dev', { timeout: TIMEOUT_MS }, async () => {
  await expectWorkingRoutes(project, 'development', [NEXT, 'dev', '--hostname', HOST])
})

it.each(['--turbopack', '--webpack'])(
  'serves the routes from the standalone output of next build %s',
  { timeout: TIMEOUT_MS },
  async (bundler) => {
    const { code, out, err } = await run(process.execPath, [NEXT, 'build', bundler], {
      cwd: project,
      env: envOf('production'),
    })
    expect(code, `${out}\n${err}`).toBe(0)
    // Away from the project, whose node_modules would make up for a missing package.
    const deployed = temporaryDirectory('standalone')
    cpSync(join(project, '.next/standalone'), deployed, { recursive: true, verbatimSymlinks: true })
    await expectWorkingRoutes(deployed, 'production', ['server.js'])
  },
)
