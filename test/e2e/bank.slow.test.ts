/** examples/bank.mjs as three processes, through SIGTERM and broker kills. */
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { Client, json, silentLogger, text } from '../../src/index.ts'
import { LineProcess } from '../support/child-process.ts'
import { ClusterProcesses, until } from '../support/cluster-processes.ts'
import { inSync } from '../support/every-broker.ts'
import { REPOSITORY } from '../support/repository.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const WAIT_MS = 60_000
const ROUND = 300

it(
  'the bank counts each command once, and conflicts only on shared accounts',
  { timeout: 180_000 },
  async () => {
    const cluster = await ClusterProcesses.forTest({
      directory: temporaryDirectory('bank'),
      settings: { 'offsets.topic.num.partitions': '1', 'group.consumer.heartbeat.interval.ms': '500' },
    })
    await using client = new Client({
      bootstrap: cluster.bootstrap,
      logger: silentLogger,
      closeTimeoutMs: 1000,
    })
    const tellers = []
    const open = async () => {
      const teller = new LineProcess(process.execPath, [
        join(REPOSITORY, 'examples/bank.mjs'),
        cluster.bootstrap,
      ])
      onTestFinished(() => teller.kill('SIGKILL'))
      tellers.push(teller)
      await until('a teller opens', () => teller.outLines.length > 0, WAIT_MS)
    }
    await Promise.all([open(), open(), open()])
    await until(
      'three tellers have partitions',
      async () => {
        const [group] = await client
          .admin()
          .describeGroups(['tellers'])
          .catch(() => [])
        return group?.members.filter(({ assignment }) => assignment.length > 0).length === 3
      },
      WAIT_MS,
    )

    const events = []
    const table = client.table({
      topic: 'bank-events',
      key: text,
      value: json(),
      onChange: (change) => events.push(change),
    })
    const producer = client.producer({ value: json() })
    let count = 0
    const submit = (length, commandOf) =>
      producer.sendAll(
        Array.from({ length }, () => ({
          topic: 'bank-commands',
          partition: count % 6,
          value: { id: `c-${++count}`, ...commandOf(count) },
        })),
      )
    const own = (index) => ({ account: `own-${index}`, amount: 1 })
    const mixed = (index) =>
      index % 7 === 0 ? { account: `shared-${index % 5}`, amount: index % 3 === 0 ? 50 : -40 } : own(index)
    const settled = () => until('every command has its event', () => events.length >= count, WAIT_MS)
    const lines = (start) =>
      tellers.flatMap(({ outLines }) => outLines.filter((line) => line.startsWith(start)))

    await submit(4 * ROUND, own)
    await settled()
    expect([...lines('Conflict'), ...lines('Retry')], 'no two commands share an account').toEqual([])

    for (const partition of [0, 1]) {
      const [{ partitions }] = await client.admin().describeTopics(['bank-events'])
      const broker = cluster.broker(partitions[partition].leader)
      await submit(ROUND, mixed)
      const stopping = tellers[partition].kill('SIGTERM')
      await Promise.all([submit(ROUND, mixed), broker.kill()])
      expect(await stopping).toMatchObject({ code: 0 })
      await broker.restart()
      await open()
      await settled()
      await inSync(cluster.bootstrap, 'bank-events')
    }
    for (const teller of tellers.slice(2)) expect(await teller.kill('SIGTERM')).toMatchObject({ code: 0 })
    await table.ready()

    expect(new Set(events.map(({ value }) => value.command)).size).toBe(count)
    expect(events).toHaveLength(count)
    const balances = new Map()
    for (const { key, value } of events) {
      const balance = (balances.get(key) ?? 0) + value.amount
      expect(value.isAccepted, value.command).toBe(balance >= 0)
      if (value.isAccepted) balances.set(key, balance)
    }
    expect(events.some(({ value }) => !value.isAccepted)).toBe(true)
    expect(lines('Conflict on own')).toEqual([])
    expect(lines('Conflict on shared').length).toBeGreaterThan(0)
    expect(lines('Retry'), 'no command is refused while its account is unchanged').toEqual([])
    console.log(`${count} commands, ${lines('Conflict').length} conflicts`)
  },
)
