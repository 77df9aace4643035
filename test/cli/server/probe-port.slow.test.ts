/** `millrace start --probe-port` and the image's health check, with real processes. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { MAIN } from '../../support/broker-process.ts'
import { LineProcess, run } from '../../support/child-process.ts'
import { reservePorts } from '../../support/free-ports.ts'
import { REPOSITORY } from '../../support/repository.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

const PATIENTLY = { timeout: 90_000, interval: 100 }
const PATHS = ['/healthz', '/readyz', '/syncz']

async function start(flags: readonly string[]) {
  const [port] = await reservePorts(1)
  const directory = temporaryDirectory('probes')
  const args = [MAIN, 'start', '--output', 'json', '--data-dir', directory, ...flags]
  const env = { MILLRACE_PROBE_PORT: String(port), XDG_CONFIG_HOME: join(directory, 'config') }
  const child = new LineProcess(process.execPath, args, { env })
  onTestFinished(async () => void (await child.kill('SIGTERM')))
  const ask = async (path: string) => (await fetch(`http://127.0.0.1:${port}${path}`)).status
  return { child, port, ask, statuses: () => Promise.all(PATHS.map(ask)) }
}

/** The exit code of the Dockerfile's HEALTHCHECK. */
async function healthCheck(port: number) {
  const dockerfile = readFileSync(join(REPOSITORY, 'deploy/docker/Dockerfile'), 'utf8')
  const [command, ...args] = JSON.parse(/^HEALTHCHECK[^]*?CMD (.*)/m.exec(dockerfile)[1])
  return (await run(command, args, { env: { MILLRACE_PROBE_PORT: String(port) } })).code
}

it.skipIf(process.platform === 'win32')('answers for all processes of a secured machine', async () => {
  const { child, port, ask, statuses } = await start(['--port', '0', '--processes', '2', '--secure'])
  const { brokers } = JSON.parse(await child.line())
  await expect.poll(statuses, PATIENTLY).toEqual([200, 200, 200])
  expect(await healthCheck(port)).toBe(0)

  // The probe of a process that hangs is answered only when that process exits.
  process.kill(brokers[1].pid, 'SIGSTOP')
  const hanging = ask('/readyz')
  const first = await Promise.race([hanging, ask('/other').then(() => ask('/other'))])
  process.kill(brokers[1].pid, 'SIGKILL')
  expect([first, await hanging, await ask('/healthz')]).toEqual([404, 503, 200])
  await expect.poll(statuses, PATIENTLY).toEqual([200, 200, 200])

  expect(await child.kill('SIGTERM')).toEqual({ code: 0, signal: null })
  expect(await healthCheck(port)).toBe(1)
})

it.skipIf(process.platform === 'win32')(
  'is live but not ready while the broker waits for its cluster',
  async () => {
    const [own, other] = await reservePorts(2)
    const { port, statuses } = await start([
      ...['--port', String(own), '--set', 'node.id=1', '--set', 'cluster.id=fvPibgB87sRG_-gyOD6VAQ'],
      ...['--set', `controller.quorum.voters=1@127.0.0.1:${own},2@127.0.0.1:${other}`],
    ])
    await expect.poll(statuses, PATIENTLY).toEqual([200, 503, 503])
    expect(await healthCheck(port)).toBe(1)
  },
)

it.each(['', 'tcp://10.0.0.1:80'])('starts without the port if the variable is "%s"', async (value) => {
  const args = [MAIN, 'start', '--ephemeral', '--port', '0', '--output', 'json']
  const child = new LineProcess(process.execPath, args, { env: { MILLRACE_PROBE_PORT: value } })
  onTestFinished(async () => void (await child.kill('SIGTERM')))
  expect(JSON.parse(await child.line()).listeners).toHaveLength(1)
})

it('says that the port is taken, and the health check also understands a listener', async () => {
  const { child, port, statuses } = await start(['--port', '0'])
  const { listeners } = JSON.parse(await child.line())
  await expect.poll(statuses, PATIENTLY).toEqual([200, 200, 200])
  if (process.platform !== 'win32') expect(await healthCheck(listeners[0].port)).toBe(0)
  const args = [MAIN, 'start', '--ephemeral', '--port', '0', '--probe-port', String(port)]
  expect(await run(process.execPath, args)).toMatchObject({
    code: 1,
    err: expect.stringContaining(`Cannot serve probes on 127.0.0.1:${port}`),
  })
})
