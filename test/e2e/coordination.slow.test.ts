/** Keys, locks and conditional appends on real processes: under faults, in the examples, in the command, and from other clients. */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Kafka, logLevel, Partitioners } from 'kafkajs'
import { describe, expect, it, onTestFinished } from 'vitest'
import { NodeClock } from '../../src/env/node/node-clock.ts'
import { NodeRandom } from '../../src/env/node/node-random.ts'
import { Client, silentLogger, text } from '../../src/index.ts'
import { KEYS_TOPIC } from '../../src/metadata/topic-name.ts'
import { startBroker } from '../../src/testing.ts'
import { openPage } from '../support/browser-page.ts'
import { LineProcess, run } from '../support/child-process.ts'
import { ClusterProcesses, SESSION_MS, until } from '../support/cluster-processes.ts'
import { CoordinationLoad, LOAD_TOPICS } from '../support/coordination-load.ts'
import { inSync } from '../support/every-broker.ts'
import { buildPorcupine, go } from '../support/porcupine.ts'
import { chromium, skipUnless } from '../support/programs.ts'
import { REPOSITORY } from '../support/repository.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const ROUNDS = Number(process.env.ROUNDS ?? 1)

function startNode(script, ...args) {
  const child = new LineProcess(process.execPath, [join(REPOSITORY, script), ...args])
  onTestFinished(() => child.kill('SIGKILL'))
  return child
}

skipUnless(go)('three broker processes', () => {
  it(
    'pass Porcupine under kills, pauses, partitions and clock steps',
    { timeout: 240_000 * ROUNDS },
    async () => {
      const porcupine = buildPorcupine()
      const main = join(REPOSITORY, 'test/support/stepping-clock-main.mjs')
      const cluster = await ClusterProcesses.forTest({
        directory: temporaryDirectory('keys'),
        links: true,
        main,
      })
      const connect = (name) => {
        const bootstrap = name.endsWith('2') ? cluster.webSocketUrls : cluster.bootstrap
        const client = new Client({
          bootstrap,
          clientId: name,
          logger: silentLogger,
          requestTimeoutMs: name === 'checker' ? 30_000 : 3000,
        })
        onTestFinished(() => client.close())
        return { client, clock: new NodeClock(), random: new NodeRandom() }
      }
      const { client } = connect('checker')
      await client.admin().createTopics(LOAD_TOPICS)
      await client.keys().get('k')
      const load = new CoordinationLoad({ connect, paceMs: 60, ttlMs: 4000, holdMsMax: 200 })
      const topics = [KEYS_TOPIC, 'appends', 'fenced']

      for (let index = 0; index < 3 * ROUNDS; index++) {
        for (const topic of topics) await inSync(cluster.bootstrap, topic)
        await sleep(500)
        const [{ partitions }] = await client.admin().describeTopics([topics[Math.floor(index / 3) % 3]])
        const nodeId = partitions[0].leader
        const broker = cluster.broker(nodeId)
        for (const id of cluster.nodeIds)
          if (id !== nodeId || index % 2 === 0) process.kill(cluster.broker(id).pid, 'SIGUSR2')
        const [begin, end] = [
          [() => cluster.isolate(nodeId, { peers: true, clients: false }), () => cluster.heal()],
          [() => broker.pause(), () => broker.resume()],
          [() => broker.kill(), () => broker.restart()],
        ][index % 3]
        await begin()
        await sleep(index % 3 === 2 ? SESSION_MS : 2.5 * SESSION_MS)
        await end()
      }
      for (const topic of topics) await inSync(cluster.bootstrap, topic)
      await load.finish()

      load.expectLinearizable(porcupine)
      expect(
        Math.min(load.counts.reads / 50, load.counts.grants / 3),
        JSON.stringify(load.counts),
      ).toBeGreaterThan(1)
      if (process.env.ROUNDS) console.log(load.counts)
    },
  )
})

describe('the examples', () => {
  it('three workers elect a leader; suspended past its lease, it is replaced and its write is refused', async () => {
    await using broker = await startBroker()
    const start = (name) => startNode('examples/singleton-worker.mjs', broker.bootstrap, name, '2000')
    const first = start('a')
    await first.line((line) => line.startsWith('Wrote tick'))
    const others = [start('b'), start('c')]
    await Promise.all(others.map((worker) => worker.line((line) => line === 'The leader is a')))

    process.kill(first.pid, 'SIGSTOP')
    await until('another leads', () =>
      others.some(({ outLines }) => outLines.some((line) => line.startsWith('Wrote tick'))),
    )
    process.kill(first.pid, 'SIGCONT')

    await first.line((line) => line.includes("does not hold the topic's lock"))
    await first.line((line) => line.startsWith('Campaigning'))
    const ticks = []
    const consumer = broker
      .client()
      .consumer({ topics: ['ticks'], from: 'beginning', untilEnd: true, value: text })
    for await (const { value } of consumer) ticks.push(value[0])
    expect(ticks.join('')).toMatch(/^a+(b+|c+)$/)
    expect(
      (await Promise.all([first, ...others].map((worker) => worker.kill('SIGTERM')))).map(({ code }) => code),
    ).toEqual([0, 0, 0])
  })

  it('concurrent withdrawals never overdraw the account', async () => {
    await using broker = await startBroker()
    const account = (amount) =>
      run(process.execPath, [join(REPOSITORY, 'examples/account.mjs'), amount, broker.bootstrap])
    expect((await account('100')).out.toString()).toContain('Balance: 100')
    const codes = (await Promise.all(['-30', '-30', '-30', '-30'].map(account))).map(({ code }) => code)
    expect(codes.sort()).toEqual([0, 0, 0, 1])
    expect((await account('0')).out.toString()).toContain('Balance: 10')
  })
})

describe('millrace lock', () => {
  const lock = (broker, ...words) =>
    startNode('dist/cli/main.js', 'lock', '-b', broker.bootstrap, 'job', ...words)

  it('passes the token, arguments, signals and exit code, and waits its turn', async () => {
    await using broker = await startBroker()
    const script = 'trap "exit 7" TERM; echo "$MILLRACE_LOCK_TOKEN $*"; while :; do sleep 0.05; done'
    const holder = lock(broker, '--', 'sh', '-c', script, 'sh', '-b', '$(id)', '--help')
    expect(await holder.line()).toBe('1 -b $(id) --help')
    const busy = lock(broker, '--wait', '0s', '--', 'echo', 'never')
    expect([(await busy.exited).code, busy.outLines]).toEqual([1, []])
    const waiter = lock(broker, '--', 'no-such-program')
    await until('it waits', async () => (await broker.client().keys().listLocks())[0].waiters.length === 1)
    expect((await holder.kill('SIGTERM')).code).toBe(7)
    expect((await waiter.exited).code).toBe(127)
    expect(await broker.client().keys().listLeases()).toEqual([])
  })

  it('holds the lock until the whole process group has ended', async () => {
    await using broker = await startBroker()
    const file = join(temporaryDirectory('lock'), 'log')
    const job = `trap 'sleep 1; echo old >>"$0"; exit' TERM; echo ready; while :; do sleep 0.05; done`
    const holder = lock(broker, '--', 'sh', '-c', 'sh -c "$0" "$1"; echo never', job, file)
    await holder.line()
    const next = lock(broker, '--', 'sh', '-c', 'echo next >>"$0"; sleep 1; cat "$0"', file)
    await until('it waits', async () => (await broker.client().keys().listLocks())[0].waiters.length === 1)
    expect((await holder.kill('SIGTERM')).code).toBe(143)
    await next.exited
    expect(next.outLines).toEqual(['old', 'next'])
  })

  it('passes on the signals that would otherwise end it and leave the command running', async () => {
    await using broker = await startBroker()
    const script =
      'for s in QUIT USR1 USR2; do trap "echo $s" $s; done; echo ready; while kill -0 $PPID; do sleep 0.05; done'
    const holder = lock(broker, '--', 'sh', '-c', `ulimit -c 0; ${script}`)
    await holder.line()
    for (const name of ['USR2', 'QUIT', 'USR1']) {
      process.kill(holder.pid, `SIG${name}`)
      await holder.line((line) => line === name)
    }
    expect((await holder.kill('SIGTERM')).code).toBe(143)
  })

  it('kills the command and its children when the lock is lost', async () => {
    await using broker = await startBroker()
    const holder = lock(broker, '--ttl', '3s', '--', 'sh', '-c', 'trap "" TERM; sleep 600 & echo $!; wait')
    await holder.line()
    await broker.client().keys().revokeLease(1)
    // It ends only once nothing holds its stdout, which `sleep` has inherited.
    expect((await holder.exited).code).toBe(1)
    expect(holder.errLines.join()).toContain('Cannot keep lock "job"')
  })
})

it('kafkajs appends conditionally and with a token, by headers alone', async () => {
  await using broker = await startBroker()
  const client = broker.client()
  const configs = { 'conditional.append.enable': true, 'fencing.lock': 'writer' }
  await client.admin().createTopics([{ name: 'events', partitions: 1, configs }])
  const kafka = new Kafka({ brokers: [broker.bootstrap], logLevel: logLevel.NOTHING })
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  await producer.connect()
  onTestFinished(() => producer.disconnect())
  const send = (offset, token) => {
    const headers = { 'millrace-expected-offset': String(offset), 'millrace-fencing-token': String(token) }
    return producer.send({ topic: 'events', messages: [{ value: 'v', headers }] }).then(
      ([{ baseOffset }]) => baseOffset,
      ({ type }) => type,
    )
  }
  const results = await client.lock('writer', async ({ token }) => [
    await send(0, token),
    await send(0, token),
    await send(1, token - 1),
    await send(1, token),
  ])
  expect(results).toEqual(['0', 'INVALID_RECORD', 'INVALID_RECORD', '1'])
})

const browser = chromium()

skipUnless(browser)('a page in Chromium', () => {
  it('uses keys, a watch, a lock and a service', async () => {
    await using broker = await startBroker()
    const { report } = await openPage({
      command: browser.command,
      policy: "default-src 'none'; script-src 'self'; connect-src ws://127.0.0.1:*",
      script: `
        import { done } from '/report.js'
        import { Client, json } from '/bundle/millrace.js'
        const client = new Client({ bootstrap: 'ws://${broker.bootstrap}' })
        const keys = client.keys({ value: json() })
        const watch = keys.watch('count')
        const increment = async () => keys.put('count', ((await keys.get('count'))?.value ?? 0) + 1)
        await Promise.all([1, 2, 3].map(() => client.lock('counter', increment)))
        const seen = []
        for await (const { changes } of watch) if (seen.push(changes[0].entry.value) === 3) break
        await client.service('pages').register('this one')
        const [{ value }] = await client.service('pages').members()
        await client.close()
        done([...seen, value])`,
    })
    expect(await report).toEqual({ value: [1, 2, 3, 'this one'], violations: [] })
  })
})
