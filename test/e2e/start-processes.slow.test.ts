/** `millrace start --processes`, on real processes: one machine, several machines, and changes of the number. */
import { existsSync, readFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { newClusterId } from '../../src/env/node/launch/cluster-settings.ts'
import { silentLogger } from '../../src/env/logger.ts'
import { Client } from '../../src/index.ts'
import { BrokerProcess, MAIN } from '../support/broker-process.ts'
import { isRunning, LineProcess, run } from '../support/child-process.ts'
import { until } from '../support/cluster-processes.ts'
import { inSync, knowEachOther } from '../support/every-broker.ts'
import { reservePortRange } from '../support/free-ports.ts'
import { buildPreviousRelease } from '../support/previous-release.ts'
import { runCommand } from '../support/run-command.ts'
import { secureSetup } from '../support/secure-setup.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const commandOf = (count: number | string, directory: string, settings: object = {}) => [
  ...[MAIN, 'start', '--processes', String(count), '--data-dir', directory, '-o', 'json'],
  ...Object.entries({ listeners: 'any://127.0.0.1:0', ...settings }).map(
    ([key, value]) => `--set=${key}=${value}`,
  ),
]

async function startMachine(count: number, directory = temporaryDirectory('processes'), settings = {}) {
  const supervisor = new LineProcess(process.execPath, commandOf(count, directory, settings))
  const place = JSON.parse(await supervisor.line())
  const brokers = place.brokers ?? [place]
  const pids: number[] = brokers.map(({ pid }) => pid)
  onTestFinished(async () => {
    await supervisor.kill('SIGKILL')
    await until('no broker runs', () => !pids.some(isRunning))
  })
  const bootstrap: string[] = brokers.map(({ listeners: [{ host, port }] }) => `${host}:${port}`)
  const stop = async () =>
    expect((await supervisor.kill('SIGTERM')).code, supervisor.errLines.join('\n')).toBe(0)
  return { supervisor, place, brokers, pids, bootstrap, directory, stop }
}

function connect(bootstrap: readonly string[], options = {}): Client {
  const client = new Client({ bootstrap, logger: silentLogger, ...options })
  onTestFinished(() => client.close())
  return client
}

async function write(client: Client, topic: string, partitions: number, value: string): Promise<void> {
  await using producer = client.producer()
  await producer.sendAll(Array.from({ length: partitions }, (_, partition) => ({ topic, partition, value })))
}

async function read(client: Client, topic: string): Promise<string[]> {
  await using consumer = client.consumer({ topics: [topic], from: 'beginning', untilEnd: true })
  const found: string[] = []
  for await (const { value } of consumer) found.push(Buffer.from(value!).toString())
  return found.sort()
}

async function replicasOf(client: Client, topic: string): Promise<number[][]> {
  const [{ partitions }] = await client.admin().describeTopics([topic])
  return partitions.map(({ replicas }) => [...replicas])
}

const complaintsOf = ({ errLines }: LineProcess) =>
  errLines.filter((line) => / (WARN|ERROR) /.test(line) && !line.includes('join_blocked'))

describe('one machine', () => {
  it('has one voter, consecutive ports, partitions on every process, and one Ctrl-C', async () => {
    const port = await reservePortRange(3)
    const machine = await startMachine(3, undefined, { listeners: `any://127.0.0.1:${port}` })
    const { directory, supervisor } = machine
    await knowEachOther(machine.bootstrap)
    const client = connect(machine.bootstrap.slice(0, 1))
    await client.admin().createTopics([{ name: 'events', partitions: 3 }])
    await write(client, 'events', 3, 'a')

    expect(machine.place).toMatchObject({ pid: supervisor.pid, nodeId: 1, dataDirectory: directory })
    expect(machine.brokers).toMatchObject([
      { nodeId: 1, dataDirectory: directory, listeners: [{ port }] },
      { nodeId: 10_001, dataDirectory: join(directory, 'process2'), listeners: [{ port: port + 1 }] },
      { nodeId: 20_001, dataDirectory: join(directory, 'process3'), listeners: [{ port: port + 2 }] },
    ])
    expect((await client.admin().describeQuorum()).voters).toMatchObject([{ nodeId: 1 }])
    expect((await replicasOf(client, 'events')).sort()).toEqual([[1], [10_001], [20_001]])
    expect(await runCommand(['cluster', 'health', '-b', machine.bootstrap[0]])).toMatchObject({ code: 0 })

    expect((await supervisor.kill('SIGINT')).code).toBe(0)
    expect(machine.pids.filter(isRunning)).toEqual([])
    expect(supervisor.errLines.at(-1)).toBe('Stopped cleanly: 3 processes')
    expect(complaintsOf(supervisor)).toEqual([])
    const verified = await runCommand(['verify', directory])
    expect(verified).toMatchObject({
      code: 0,
      err: expect.stringMatching(/process2 belongs[^]*process3 belongs/),
    })

    const again = await startMachine(3, directory)
    expect(await read(connect(again.bootstrap), 'events')).toEqual(['a', 'a', 'a'])
    // It has other ports now.
    expect(complaintsOf(again.supervisor).filter((line) => !line.includes('broker.copied_or_moved'))).toEqual(
      [],
    )
  })

  it('restarts a crashed process, also the voter, and waits longer after each crash', async () => {
    const { supervisor, bootstrap, pids } = await startMachine(2)
    await knowEachOther(bootstrap)
    const client = connect(bootstrap)
    await client.admin().createTopics([{ name: 'events', partitions: 2 }])
    await write(client, 'events', 2, 'a')
    const restarted = () => supervisor.errLine((line) => line.includes('restarting'))
    const findRestartedPid = async () => {
      const { out } = await run('pgrep', ['-P', String(supervisor.pid)])
      return out
        .toString()
        .trim()
        .split('\n')
        .map(Number)
        .find((pid) => pid !== pids[0])!
    }

    process.kill(pids[1], 'SIGKILL')
    expect(await restarted()).toBe('broker 10001 | ended by SIGKILL; restarting in 1 s')
    await write(client, 'events', 2, 'b')
    process.kill(await findRestartedPid(), 'SIGKILL')
    expect(await restarted()).toBe('broker 10001 | ended by SIGKILL; restarting in 2 s')
    process.kill(pids[0], 'SIGKILL')
    expect(await restarted()).toBe('broker 1 | ended by SIGKILL; restarting in 1 s')
    await write(client, 'events', 2, 'c')

    expect(await read(client, 'events')).toEqual(['a', 'a', 'b', 'b', 'c', 'c'])
    expect((await supervisor.kill('SIGHUP')).code).toBe(0)
  })

  it("runs from Kafka's server.properties, and later admits a second machine", async () => {
    const port = await reservePortRange(5)
    const settings = {
      'broker.id': 1,
      'process.roles': 'broker,controller',
      listeners: `PLAINTEXT://127.0.0.1:${port},CONTROLLER://127.0.0.1:${port + 1}`,
      'controller.listener.names': 'CONTROLLER',
      'inter.broker.listener.name': 'PLAINTEXT',
      'controller.quorum.bootstrap.servers': `localhost:${port + 1}`,
    }
    const alone = await startMachine(2, undefined, settings)
    await knowEachOther(alone.bootstrap)
    await connect(alone.bootstrap)
      .admin()
      .createTopics([{ name: 'events', partitions: 2 }])
    await write(connect(alone.bootstrap), 'events', 2, 'a')
    await alone.stop()

    const voters = {
      'controller.quorum.voters': `1@127.0.0.1:${port + 1}`,
      'cluster.id': alone.place.clusterId,
    }
    const first = await startMachine(2, alone.directory, { ...settings, ...voters })
    const second = await startMachine(1, undefined, {
      ...voters,
      'node.id': 2,
      listeners: `PLAINTEXT://127.0.0.1:${port + 4}`,
    })
    await knowEachOther([...first.bootstrap, ...second.bootstrap])
    const flags = ['--spread', '--replication-factor', '2', '--wait', '-b', second.bootstrap[0]]
    expect(await runCommand(['topic', 'reassign', 'events', ...flags])).toMatchObject({ code: 0 })

    const client = connect(second.bootstrap)
    expect(first.bootstrap).toEqual([`127.0.0.1:${port}`, `127.0.0.1:${port + 2}`])
    expect((await replicasOf(client, 'events')).map((ids) => ids.sort().join()).sort()).toEqual([
      '1,2',
      '10001,2',
    ])
    expect(await read(client, 'events')).toEqual(['a', 'a'])
  })

  it('stops cleanly when every process gets SIGTERM at once', async () => {
    const { supervisor, pids } = await startMachine(2)

    for (const pid of pids) process.kill(pid, 'SIGTERM')

    expect((await supervisor.kill('SIGTERM')).code).toBe(0)
    expect(supervisor.errLines.filter((line) => line.includes('| Stopped cleanly'))).toHaveLength(2)
  })

  it('leaves no process behind when the supervisor is killed', async () => {
    const { supervisor, pids, directory } = await startMachine(2)

    await supervisor.kill('SIGKILL')
    await until('no broker runs', () => !pids.some(isRunning))

    const { out } = await runCommand(['verify', join(directory, 'process2'), '-o', 'json'])
    expect(JSON.parse(out)).toMatchObject({ nodeId: 10_001, wasClosedCleanly: true })
  })

  it('kills a process that hangs at the second signal', async () => {
    const { supervisor, pids } = await startMachine(2)
    process.kill(pids[1], 'SIGSTOP')
    onTestFinished(() => void (isRunning(pids[1]) && process.kill(pids[1], 'SIGKILL')))

    process.kill(supervisor.pid, 'SIGINT')
    await supervisor.errLine((line) => line.startsWith('broker 1 | Stopped cleanly'))
    await until(
      'the process is named',
      () =>
        supervisor.errLines.includes(
          `broker 10001 | is still stopping (pid ${pids[1]}); a second signal kills it`,
        ),
      20_000,
    )

    expect((await supervisor.kill('SIGINT')).code).toBe(130)
    await until('no broker runs', () => !pids.some(isRunning), 10_000)
  })

  it('places no partition on an empty process that the next start leaves out', async () => {
    const { directory, stop } = await startMachine(2)
    await stop()

    const client = connect((await startMachine(1, directory)).bootstrap)
    await client.admin().createTopics([{ name: 'events', partitions: 2 }])

    expect(await replicasOf(client, 'events')).toEqual([[1], [1]])
  })

  it('serves TLS and SASL on every port, whatever address is advertised', async () => {
    const { settings, ca, username, password } = await secureSetup(temporaryDirectory('certificates'))
    const port = await reservePortRange(4)
    const { bootstrap, brokers, supervisor } = await startMachine(2, undefined, {
      ...settings,
      // Nothing listens on the advertised ports of `outside`, as behind a port mapping.
      listeners: `outside=any://127.0.0.1:0,kafka://127.0.0.1:${port}`,
      'advertised.listeners': `outside=any://127.0.0.1:${port + 2}`,
      'listener.security.protocol.map': 'outside:SASL_SSL,kafka:SASL_SSL',
    })
    const client = connect([`127.0.0.1:${port + 1}`], {
      tls: { ca },
      sasl: { mechanism: 'SCRAM-SHA-256', username, password },
    })
    await until('both are listed', async () => (await client.admin().describeCluster()).brokers.length === 2)

    await client.admin().createTopics([{ name: 'events', partitions: 2, replicationFactor: 2 }])
    await write(client, 'events', 2, 'a')

    expect(await read(client, 'events')).toEqual(['a', 'a'])
    expect(brokers.map(({ listeners }) => listeners.length)).toEqual([2, 2])
    expect(complaintsOf(supervisor)).toEqual([])
    expect((await runCommand(['topic', 'list', '-b', bootstrap[1]])).err).toContain('requires TLS')
    const commandLine = readFileSync(`/proc/${brokers[0].pid}/cmdline`, 'utf8')
    const [, voter] = /controller\.quorum\.voters=1@([\d.:]+)/.exec(commandLine)!
    expect((await fetch(`http://${voter}/metrics`)).status).toBe(401)
    await expect(
      connect([`ws://${voter}`], { bootstrapTimeoutMs: 0 })
        .admin()
        .describeCluster(),
    ).rejects.toThrow()
  })
})

describe('a change of the number of processes', () => {
  it('takes over the data of a released broker, and gives up a process only after its decommission', async () => {
    const directory = temporaryDirectory('processes')
    const released = await BrokerProcess.forTest({ directory, main: await buildPreviousRelease() })
    await connect([released.bootstrap])
      .admin()
      .createTopics([{ name: 'events', partitions: 2 }])
    await write(connect([released.bootstrap]), 'events', 2, 'a')
    await released.stop()

    const grown = await startMachine(2, directory)
    await knowEachOther(grown.bootstrap)
    expect(grown.place.clusterId).toBe(released.clusterId)
    const spread = await runCommand([
      'topic',
      'reassign',
      'events',
      '--spread',
      '--wait',
      '-b',
      grown.bootstrap[0],
    ])
    expect(spread.code, spread.err).toBe(0)
    expect((await replicasOf(connect(grown.bootstrap), 'events')).sort()).toEqual([[1], [10_001]])
    await grown.stop()

    const refused = await run(process.execPath, [MAIN, 'start', '--port', '0', '--data-dir', directory])
    expect(refused.code).toBe(2)
    expect(refused.err).toMatch(/process 2 holds 1 partition in [^]*--processes 2[^]*decommission 10001/)

    const again = await startMachine(2, directory)
    const leaving = new LineProcess(process.execPath, [
      MAIN,
      'broker',
      'decommission',
      '10001',
      '-b',
      again.bootstrap[0],
    ])
    await leaving.errLine((line) => line.startsWith('Stop broker 10001 now'))
    process.kill(again.pids[1], 'SIGTERM')
    expect((await leaving.exited).code).toBe(0)
    await again.stop()

    const shrunk = await startMachine(1, directory)
    expect(shrunk.pids).toEqual([shrunk.supervisor.pid])
    expect(await read(connect(shrunk.bootstrap), 'events')).toEqual(['a', 'a'])
    expect(await runCommand(['cluster', 'health', '-b', shrunk.bootstrap[0]])).toMatchObject({ code: 0 })
  }, 240_000)
})

describe('three machines of two processes', () => {
  it('form one cluster that keeps the replicas of a partition on different machines', async () => {
    const port = await reservePortRange(6)
    const clusterId = newClusterId()
    // One host for all, as behind a proxy: only the derived racks tell the machines apart.
    const addressOf = (nodeId: number) => `127.0.0.1:${port + 2 * (nodeId - 1)}`
    const start = (nodeId: number, directory?: string) =>
      startMachine(2, directory, {
        ...{ 'node.id': nodeId, 'cluster.id': clusterId, listeners: `any://${addressOf(nodeId)}` },
        'controller.quorum.voters': [1, 2, 3].map((id) => `${id}@${addressOf(id)}`).join(','),
        ...{ 'default.replication.factor': 3, 'min.insync.replicas': 2, 'offsets.topic.num.partitions': 6 },
      })
    const machines = await Promise.all([1, 2, 3].map((nodeId) => start(nodeId)))
    const bootstrap = machines.flatMap((machine) => machine.bootstrap)
    await knowEachOther(bootstrap)
    const client = connect(bootstrap.slice(0, 2))
    const expectApart = async (topic: string) => {
      const replicas = await replicasOf(client, topic)
      expect(
        replicas.map((ids) =>
          ids
            .map((id) => id % 10_000)
            .sort()
            .join(),
        ),
      ).toEqual(Array(6).fill('1,2,3'))
      return replicas
    }

    await client.admin().createTopics([{ name: 'events', partitions: 6 }])
    await write(client, 'events', 6, 'a')
    await client.admin().listGroupOffsets(['billing'])
    await inSync(bootstrap, '__consumer_offsets')
    expect(new Set((await expectApart('events')).map(([leader]) => leader)).size).toBe(6)
    await expectApart('__consumer_offsets')
    expect((await client.admin().describeQuorum()).voters).toHaveLength(3)

    await machines[2].stop()
    await client.admin().createTopics([{ name: 'late', partitions: 6 }])
    await write(client, 'late', 6, 'b')
    await expectApart('late')
    const spread = await runCommand(['topic', 'reassign', 'events', '--spread', '-b', bootstrap[0]])
    expect(spread).toMatchObject({ code: 1, err: expect.stringContaining('another machine is down') })
    await start(3, machines[2].directory)
    await inSync(bootstrap, 'late')

    const drained = await runCommand(['broker', 'decommission', '10002', '--drain-only', '-b', bootstrap[0]])
    expect(drained.code, drained.err).toBe(0)
    await inSync(bootstrap, 'events')
    expect((await expectApart('events')).flat()).not.toContain(10_002)
    expect(await read(client, 'events')).toEqual(Array(6).fill('a'))
  }, 240_000)
})

describe('bad input', () => {
  it.each(['0', '65', 'x', '1.5'])('rejects --processes %s', async (count) => {
    const { code, err } = await runCommand(['start', '--processes', count])
    expect([code, err]).toEqual([2, expect.stringContaining('from 1 to 64')])
  })

  it.each([
    [['--brokers', '3'], 'cannot be used with'],
    [['--ephemeral'], 'conflicts with --ephemeral'],
  ])('rejects %j', async (flags, message) => {
    const { code, err } = await runCommand(['start', '--processes', '2', ...flags])
    expect([code, err]).toEqual([2, expect.stringContaining(message)])
  })

  it('names a port that is in use, and stops the other processes', async () => {
    const port = await reservePortRange(2)
    const squatter = createServer().listen(port + 1, '127.0.0.1')
    onTestFinished(() => void squatter.close())
    const command = commandOf(2, temporaryDirectory('processes'), { listeners: `any://127.0.0.1:${port}` })

    const { code, err } = await run(process.execPath, command)

    expect(code).toBe(1)
    expect(err).toMatch(new RegExp(`broker 10001 \\| error: .*${port + 1}.*the address is in use`))
    expect(err).toContain('broker 1 | Stopped cleanly')
    expect(err).toContain('error: Cannot start 2 processes: broker 10001 ended with code 1')
  })

  it('stops while it waits for the other machines, without binding a directory to the cluster ID', async () => {
    const port = await reservePortRange(3)
    const directory = temporaryDirectory('processes')
    const supervisor = new LineProcess(
      process.execPath,
      commandOf(2, directory, {
        ...{ 'cluster.id': newClusterId(), listeners: `any://127.0.0.1:${port}` },
        'controller.quorum.voters': `1@127.0.0.1:${port},2@127.0.0.1:${port + 2}`,
      }),
    )
    await supervisor.errLine((line) => line.includes('broker.join_blocked'))

    expect((await supervisor.kill('SIGTERM')).code).toBe(130)
    expect(supervisor.errLines.at(-1)).toBe('Stopped during startup')
    expect(existsSync(join(directory, 'process2'))).toBe(false)
  })
})
