/** Processes and the command, as the manual has them: a cluster that grows and shrinks under load, and Kafka's controller layout. */
import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { afterAll, expect, it, onTestFinished } from 'vitest'
import { newClusterId } from '../../src/env/node/launch/cluster-settings.ts'
import { Client, silentLogger, text } from '../../src/index.ts'
import { BrokerProcess } from '../support/broker-process.ts'
import { reservePorts } from '../support/free-ports.ts'
import { removeTemporaryDirectories, temporaryDirectory } from '../support/temp-directory.ts'

const MAIN = join(import.meta.dirname, '../../dist/cli/main.js')
afterAll(removeTemporaryDirectories)

function commandAt(bootstrap: string) {
  const attempt = (line: string, onError = () => undefined) =>
    new Promise<{ code: number; out: string; err: string }>((resolve) => {
      const child = execFile(
        process.execPath,
        [MAIN, ...line.split(' '), '-b', bootstrap],
        (error, out, err) => resolve({ code: Number(error?.code ?? 0), out, err }),
      )
      child.stderr!.on('data', onError)
    })
  const run = async (line: string, onError?: (text: string) => void) => {
    const result = await attempt(line, onError)
    expect(result.code, `${line}: ${result.err}`).toBe(0)
    return result
  }
  return { attempt, run }
}

it(
  'grows from one broker to five and shrinks to three under load, and then survives each death',
  { timeout: 180_000 },
  async () => {
    const directory = temporaryDirectory('resize')
    const ports = await reservePorts(5)
    const bootstrap = ports.map((port) => `127.0.0.1:${port}`).join()
    const common = {
      'cluster.id': newClusterId(),
      'controller.quorum.voters': `1@127.0.0.1:${ports[0]}`,
      'offsets.topic.num.partitions': '5',
    }
    const nodes = new Map<number, BrokerProcess>()
    const start = async (id: number) =>
      nodes.set(
        id,
        await BrokerProcess.forTest({
          directory: join(directory, `${id}`),
          port: ports[id - 1],
          settings: { ...common, 'node.id': `${id}` },
        }),
      )
    const { run, attempt } = commandAt(bootstrap)
    await start(1)
    await run('topic create orders --partitions 10')
    const client = new Client({ bootstrap, logger: silentLogger })
    onTestFinished(() => client.close())
    const producer = client.producer()
    const seen = new Set<string>()
    const consumer = client.consumer({ group: 'billing', topics: ['orders'], from: 'beginning', value: text })
    const reading = consumer.run(({ value }) => void seen.add(value))
    let sentCount = 0
    let isStopped = false
    const writing = (async () => {
      for (; !isStopped; await pause(5))
        await producer.send({ topic: 'orders', key: `${sentCount}`, value: `${sentCount++}` })
    })()
    const progress = async () => {
      const wanted = sentCount + 30
      await expect.poll(() => seen.size, { timeout: 40_000 }).toBeGreaterThan(wanted)
    }
    const loads = async () =>
      JSON.parse((await run('broker list -o json')).out).map(({ id, replicas, leaders }) => [
        id,
        replicas,
        leaders,
      ])
    await progress()

    await Promise.all([2, 3, 4, 5].map(start))
    expect((await run('cluster health')).err).toMatch(/one voter[^]*orders has one replica/)
    await run('cluster grow')
    expect(await loads()).toEqual([1, 2, 3, 4, 5].map((id) => [id, 9, 3]))
    expect((await run('cluster balance')).err).toContain('The cluster is balanced')
    expect(await attempt('cluster shrink 1 2 3')).toMatchObject({
      code: expect.toSatisfy((code) => code > 0),
      err: expect.stringContaining('would be left'),
    })

    await run('cluster shrink 1 5', (line) => {
      for (const [, id] of line.matchAll(/Stop broker (\d) now/g)) void nodes.get(Number(id))!.stop()
    })
    expect(await loads()).toEqual([2, 3, 4].map((id) => [id, 15, 5]))
    expect((await run('cluster config')).out).toMatch(/^min.insync.replicas\t2\t/m)
    expect(await run('cluster health')).toMatchObject({ err: '' })
    for (const id of [2, 3, 4]) {
      await nodes.get(id)!.kill()
      await progress()
      await start(id)
      await expect
        .poll(async () => (await attempt('cluster health')).code, { timeout: 30_000, interval: 300 })
        .toBe(0)
    }
    isStopped = true
    await writing
    await expect.poll(() => seen.size, { timeout: 20_000 }).toBe(sentCount)
    await consumer.close()
    await reading
  },
)

it('runs Kafka’s layout with a dedicated controller, and its plan files with a throttle', async () => {
  const directory = temporaryDirectory('dedicated')
  const ports = await reservePorts(3)
  const common = [
    `cluster.id=${newClusterId()}`,
    `controller.quorum.voters=1@127.0.0.1:${ports[0]}`,
    'controller.listener.names=CONTROLLER',
    'listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT',
  ]
  for (const [index, port] of ports.entries()) {
    const [role, listener] = index === 0 ? ['controller', 'CONTROLLER'] : ['broker', 'PLAINTEXT']
    const own = [
      `node.id=${index + 1}`,
      `process.roles=${role}`,
      `listeners=${listener}://127.0.0.1:${port}`,
      `log.dirs=${join(directory, `${index}`)}`,
    ]
    writeFileSync(join(directory, `${index}.properties`), [...common, ...own].join('\n'))
    const child = execFile(process.execPath, [
      MAIN,
      'start',
      '--config',
      join(directory, `${index}.properties`),
    ])
    onTestFinished(async () => {
      const exited = new Promise((resolve) =>
        child.exitCode === null ? child.once('exit', resolve) : resolve(null),
      )
      child.kill('SIGKILL')
      await exited
    })
    await new Promise((resolve, reject) => {
      child.stdout!.once('data', resolve)
      child.once('exit', () => reject(new Error(`Node ${index + 1} did not start`)))
    })
  }
  const { run, attempt } = commandAt(`127.0.0.1:${ports[1]}`)
  await run('topic create orders --partitions 2 --replication-factor 1')
  await run('consume orders --group billing --exit-at-end')
  expect(JSON.parse((await run('cluster describe -o json')).out)).toMatchObject({
    controllerId: 1,
    brokers: [{ id: 2 }, { id: 3 }],
  })

  const plan = join(directory, 'plan.json')
  const writePlan = (second: number) =>
    writeFileSync(
      plan,
      JSON.stringify({
        version: 1,
        partitions: [2, second].map((id, partition) => ({
          topic: 'orders',
          partition,
          replicas: [id],
          log_dirs: ['any'],
        })),
      }),
    )
  const before = (await run('topic describe orders')).out
  writePlan(9)
  expect((await attempt(`cluster reassign ${plan}`)).err).toContain('Cannot find broker 9')
  expect((await run('topic describe orders')).out).toBe(before)
  writePlan(2)
  expect((await attempt(`cluster reassign ${plan} --verify`)).code).toBe(1)
  await run(`cluster reassign ${plan} --throttle 1MiB`)
  expect((await run('broker config 2')).out).toContain('follower.replication.throttled.rate\t1048576')
  await run(`cluster reassign ${plan} --wait --verify`)
  expect((await run('broker config 2')).out).not.toContain('throttled')
  expect((await run('cluster balance --run')).err).toMatch(/copying 1 replica[^]*finished/)
})
