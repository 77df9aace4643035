/** The services of the guide and examples/service, as processes, end by themselves after SIGTERM, whatever their handlers and the broker do. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it, onTestFinished } from 'vitest'
import { Client, silentLogger } from '../../../src/index.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { LineProcess } from '../../support/child-process.ts'
import { until } from '../../support/cluster-processes.ts'
import { findSamples } from '../../support/markdown.ts'
import { REPOSITORY } from '../../support/repository.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { startWorking } from './failures.ts'
import { compileService, orderOf, WAIT_MS } from './fixture.ts'

const LIMIT_MS = 25_000
const directory = await compileService()
const samples = findSamples(readFileSync(join(REPOSITORY, 'docs/applications/services.md'), 'utf8'))

/** What a handler does first. It goes on to send when the process gets SIGUSR2. */
const HANDLERS = {
  hangs: "console.log('started'); await new Promise(() => {})",
  sends: `const go = new Promise((resolve) => process.once('SIGUSR2', resolve)); console.log('started'); await go
    const sending = client.producer().sendAll([1, 2, 3].map(() => ({ topic: 'orders', value: 'v' })))
    console.log('sending'); await sending`,
}
/** A killed broker refuses connections. A stopped one accepts them, and never responds. */
const OUTAGES = ['SIGKILL', 'SIGSTOP']

async function open() {
  const broker = await BrokerProcess.forTest({
    directory: temporaryDirectory('shutdown'),
    settings: { 'offsets.topic.num.partitions': '1', 'group.initial.rebalance.delay.ms': '0' },
  })
  const client = new Client({ bootstrap: broker.bootstrap, logger: silentLogger })
  onTestFinished(() => client.close())
  const fail = (signal) => process.kill(broker.pid, signal)
  return { bootstrap: broker.bootstrap, client, fail }
}

async function terminate(child) {
  const startMs = performance.now()
  const exit = await Promise.race([child.kill('SIGTERM'), sleep(LIMIT_MS, 'still running', { ref: false })])
  console.log(`Ended after ${Math.round(performance.now() - startMs)} ms`)
  expect(exit).toEqual({ code: 0, signal: null })
}

describe.each([
  ['group', 'consumer.run('],
  ['queue', 'client.jobs('],
])("the guide's %s", (name, marker) => {
  it.each([['hangs', 'none'], ['hangs', 'SIGSTOP'], ...OUTAGES.map((outage) => ['sends', outage])])(
    'ends in time if its handler %s, with the outage %s',
    async (behaviour, outage) => {
      const { bootstrap, client, fail } = await open()
      await client.admin().createTopics([{ name: 'orders', partitions: 1 }])
      await client.producer().send({ topic: 'orders', value: '{"total":12}' })
      await client.close()
      const code = samples
        .find((sample) => sample.text.includes(marker))
        .text.replace('localhost:9092', bootstrap)
        .replace(/async \(.*\) => \{\n/, (start) => `${start}${HANDLERS[behaviour]}\n`)
      const path = join(directory, `${name}-${behaviour}-${outage}.mjs`)
      writeFileSync(path, code)
      const child = new LineProcess(process.execPath, [path])
      onTestFinished(() => child.kill('SIGKILL'))
      await child.line((line) => line === 'started')
      if (outage !== 'none') fail(outage)
      if (behaviour === 'sends') {
        process.kill(child.pid, 'SIGUSR2')
        await child.line((line) => line === 'sending')
      }

      await terminate(child)
      const log = [...child.outLines, ...child.errLines].join('\n')
      expect(log).toContain('client.drain_timeout')
      if (behaviour === 'sends') expect(log).toMatch(/client\.records_unsent.*count\W+3\b/)
      else expect(log).not.toContain('client.records_unsent')
    },
  )
})

it.each(OUTAGES)(
  'examples/service ends in time with a request and a handler in progress, after %s of its broker',
  async (outage) => {
    const broker = await open()
    const { database, service, send } = await startWorking(directory, broker)
    database.respond = () => null
    await send(0, 'hangs')
    await until('it runs', () => database.attempts.includes('hangs'), WAIT_MS)
    await broker.client.close()
    broker.fail(outage)
    const posting = service.post('/orders', orderOf('unsent'))
    // Its response shows that the service has also accepted the earlier request.
    await service.post('/resume')
    await terminate(service.child)
    expect(await posting).toBe(503)
  },
)
