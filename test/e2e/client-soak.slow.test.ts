/**
 * Every loop of the client as a real process, with handlers that are busy, slow, throwing, crashing or stuck: through a backlog, a
 * broker crash, and SIGTERM while the broker is down.
 */
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { Client, silentLogger, text } from '../../src/index.ts'
import { BrokerProcess } from '../support/broker-process.ts'
import { LineProcess } from '../support/child-process.ts'
import { until as poll } from '../support/cluster-processes.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const GROUP_LOOPS = ['run', 'records', 'batches', 'pipeTo', 'transform']
/** They read keys in place of records. */
const KEY_LOOPS = ['watch', 'lock', 'election']
const LOOPS = [...GROUP_LOOPS, 'queue', ...KEY_LOOPS]
const MIB = 1024 * 1024
/** At 5 ms each, it takes longer than a session. */
const BACKLOG = 1500
const SMALL = 30
const LARGE_BYTES = 192 * MIB
const COUNTS = { busy: BACKLOG, slow: SMALL, throwing: SMALL, crashing: SMALL }
const WAIT_MS = 120_000
/** The workers' closeTimeoutMs is 2 s; the rest is for a busy machine. Without it they would wait 30 s or more. */
const EXIT_MS_MAX = 15_000

/** Logs each step, which the report of a failure then shows. */
async function until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
  console.log(`${Math.round(performance.now() / 1000)} s: waiting until ${what}`)
  await poll(what, holds, WAIT_MS)
}

it('every loop makes progress in bounded memory, and exits in time', { timeout: 400_000 }, async () => {
  const broker = await BrokerProcess.forTest({
    directory: temporaryDirectory('client-soak'),
    settings: {
      'offsets.topic.num.partitions': '1',
      'transaction.state.log.num.partitions': '1',
      'group.consumer.session.timeout.ms': '6000',
      'group.consumer.heartbeat.interval.ms': '500',
    },
  })
  await using client = new Client({ bootstrap: broker.bootstrap, logger: silentLogger, closeTimeoutMs: 100 })
  const admin = client.admin()
  const outputs = [...Object.keys(COUNTS), 'stuck'].map((kind) => `transform-${kind}`)
  await admin.createTopics(['backlog', 'small', 'large', ...outputs].map((name) => ({ name, partitions: 1 })))
  const producer = client.producer()
  const fill = (topic, length, value) => producer.sendAll(Array.from({ length }, () => ({ topic, value })))
  await fill('backlog', BACKLOG, 'x')
  await fill('small', SMALL, 'x')
  const keys = client.keys({ value: text })
  const fillKeys = (topic, length, first = 0) =>
    Promise.all(
      Array.from({ length }, (_, index) =>
        keys.put(`${topic}/${first + index}`, index === length - 1 ? 'last' : ''),
      ),
    )
  await keys.put('large/0', '')
  await fillKeys('backlog', BACKLOG)
  await fillKeys('small', SMALL)
  await fill('large', LARGE_BYTES / (MIB / 4), new Uint8Array(MIB / 4))

  const start = (loop, kinds, env = {}) =>
    new LineProcess(
      process.execPath,
      [join(import.meta.dirname, 'soak-worker.mjs'), broker.bootstrap, loop, ...kinds],
      { env },
    )
  const services = LOOPS.map((loop) => start(loop, ['busy', 'slow', 'throwing', 'stuck']))
  const stateOf = (service) => JSON.parse(service.outLines.at(-1) ?? '{}')
  const restarted = await Promise.all(
    LOOPS.map(async (loop) => {
      expect(await start(loop, ['crashing'], { MAY_CRASH: 'yes' }).exited).toMatchObject({
        signal: 'SIGKILL',
      })
      return start(loop, ['crashing'])
    }),
  )

  await until('every busy handler has started', () => services.every((one) => stateOf(one).busyCalls > 0))
  await broker.kill()
  await broker.restart()

  const isDone = async (loop, kind): Promise<boolean> => {
    const group = `${loop}-${kind}`
    if (KEY_LOOPS.includes(loop)) return Number((await keys.get(`done/${group}`))?.value) === COUNTS[kind]
    if (loop === 'queue') return (await admin.describeQueues([group]))[0].depth === 0
    return (await admin.listGroupOffsets([group]))[0].offsets[0]?.offset === COUNTS[kind]
  }
  for (const loop of LOOPS)
    for (const kind of Object.keys(COUNTS))
      await until(`${loop} has finished with its ${kind} handler`, () => isDone(loop, kind))
  for (const [kind, length] of Object.entries(COUNTS)) {
    const values = []
    const options = { from: 'beginning', isolation: 'read_committed', value: text } as const
    for await (const { value } of client.consumer({ ...options, topics: [`transform-${kind}`] }))
      if (values.push(Number(value)) === length) break
    expect(values, `the output with the ${kind} handler`).toEqual(Array.from({ length }, (_, index) => index))
  }
  const stuckGroups = GROUP_LOOPS.map((loop) => `${loop}-stuck`)
  const haveLeft = async () =>
    (await admin.describeGroups(stuckGroups)).every(({ members }) => members.length === 0)
  await until('the stuck members have left', haveLeft)

  const states = services.map(stateOf)
  await fillKeys('backlog', BACKLOG, BACKLOG)
  await fill('backlog', 4 * BACKLOG, 'x')
  const areBusy = () => services.every((one, index) => stateOf(one).busyCalls > states[index].busyCalls)
  await until('every busy handler has started again', areBusy)
  await broker.kill()
  const reportCounts = services.map(({ outLines }) => outLines.length)
  const haveContinued = () =>
    services.every(({ outLines }, index) => outLines.length > reportCounts[index] + 2)
  await until('every service has run without its broker', haveContinued)
  const signalledMs = performance.now()
  const exits = await Promise.all([...services, ...restarted].map((one) => one.kill('SIGTERM')))
  expect(performance.now() - signalledMs).toBeLessThan(EXIT_MS_MAX)
  expect(exits.map(({ code }) => code)).toEqual(exits.map(() => 0))

  for (const [index, loop] of LOOPS.entries()) {
    const state = stateOf(services[index])
    expect(state.failures, loop).toBe(1)
    expect(state.busyCalls, loop).toBeGreaterThan(BACKLOG)
    expect(state.busyCallsPerTickMax, loop).toBeLessThanOrEqual(loop === 'batches' ? 1000 : 50)
    expect(state.bufferedBytesMax, loop).toBeLessThan(16 * MIB)
    expect(state.residentBytesMax, loop).toBeLessThan(LARGE_BYTES)
    if (GROUP_LOOPS.includes(loop))
      expect(services[index].errLines.join('\n'), loop).toMatch(/uncommitted="backlog-0: \d+ to \d+"/)
  }
})
