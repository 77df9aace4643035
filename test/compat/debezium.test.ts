/** The manual's recipe for Debezium on Kafka Connect, with PostgreSQL and three brokers. */
import { cpSync, existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { Client, json, silentLogger } from '../../src/index.ts'
import { ClusterProcesses, until } from '../support/cluster-processes.ts'
import { inSync } from '../support/every-broker.ts'
import { reservePorts } from '../support/free-ports.ts'
import { Postgres, postgresMissing } from '../support/postgres.ts'
import { withReason } from '../support/programs.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'
import { kafkaMissing, startKafkaTool } from './kafka/kafka.ts'
import { recipeOf } from './support/recipe.ts'

const DEBEZIUM = process.env['COMPAT_DEBEZIUM'] ?? ''
const TOPIC = 'shop.public.orders'
const WAIT_MS = 240_000
const ROWS = 10
const missing =
  kafkaMissing ??
  postgresMissing ??
  (existsSync(join(DEBEZIUM, 'installed.xml'))
    ? null
    : 'COMPAT_DEBEZIUM has no jars; npm run compat installs them')

async function startConnect(cluster, postgres) {
  const directory = temporaryDirectory('connect')
  const [port] = await reservePorts(1)
  cpSync(join(DEBEZIUM, 'libs'), join(directory, 'plugins/debezium'), { recursive: true })
  const worker = recipeOf('outbox.md', 'plugin.path')
    .replace(':8083', `:${port}`)
    .replace('localhost:9092', cluster.bootstrap.join())
    .replace('/opt/connect-plugins', join(directory, 'plugins'))
  // By default it scans every jar, which takes most of the startup, and stores offsets once a minute.
  const faster = 'plugin.discovery=service_load\noffset.flush.interval.ms=2000'
  writeFileSync(join(directory, 'worker.properties'), `${worker}\n${faster}\n`)
  const connect = startKafkaTool('org.apache.kafka.connect.cli.ConnectDistributed', [
    join(directory, 'worker.properties'),
  ])
  onTestFinished(async ({ task }) => {
    await connect.kill('SIGKILL')
    if (task.result.state === 'fail') console.error(connect.errLines.slice(-100).join('\n'))
  })
  const url = `http://127.0.0.1:${port}`
  const isReady = () =>
    fetch(`${url}/health`).then(
      async (response) => (await response.text(), response.ok),
      () => false,
    )
  await until('Connect is ready', isReady, WAIT_MS)
  const response = await fetch(`${url}/connectors`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: recipeOf('outbox.md', 'connector.class').replace('5432', postgres.port),
  })
  expect(response.status, await response.text()).toBe(201)
  return `${url}/connectors/shop`
}

it.skipIf(missing !== null)(
  withReason(
    'Debezium publishes each change once and in order while a leader is killed, and harms no other table',
    missing,
  ),
  { timeout: 900_000 },
  async () => {
    const postgres = await Postgres.forTest()
    await postgres.query(`CREATE TABLE orders (id integer PRIMARY KEY, total integer);
      INSERT INTO orders SELECT generate_series(1, ${ROWS}), 0;
      CREATE TABLE visits AS SELECT 0 AS count`)
    const cluster = await ClusterProcesses.forTest({
      directory: temporaryDirectory('debezium'),
      hasDefaultTimeouts: true,
    })
    const client = new Client({ bootstrap: cluster.bootstrap, logger: silentLogger })
    onTestFinished(() => client.close())
    const connector = await startConnect(cluster, postgres)

    // A consumer fails if its topic is missing, and a request that names the topic could create it before Connect does.
    const isCreated = async () => (await client.admin().listTopics()).some(({ name }) => name === TOPIC)
    await until('Connect has created the topic', isCreated, WAIT_MS)
    await inSync(cluster.bootstrap, TOPIC, WAIT_MS)
    const changes = []
    const consumer = client.consumer({ topics: [TOPIC], from: 'beginning', key: json(), value: json() })
    const reading = (async () => {
      for await (const change of consumer) changes.push(change)
    })()
    await until('the snapshot is published', () => changes.length >= ROWS, WAIT_MS)

    let total = 0
    const updateUntilPublished = () => {
      const target = total + 20
      return until(
        `update ${target} of every row is published`,
        async () => {
          await postgres.query(`UPDATE orders SET total = ${++total}`)
          return changes.filter(({ value }) => value.after.total === target).length >= ROWS
        },
        WAIT_MS,
      )
    }
    await updateUntilPublished()
    const [{ partitions }] = await client.admin().describeTopics([TOPIC])
    expect(partitions).toHaveLength(3)
    await Promise.all([
      updateUntilPublished(),
      cluster.broker(partitions[changes[0].partition].leader).kill(),
    ])

    // This table has no primary key, so both statements fail if a publication includes it.
    const changeVisits = () => postgres.query('UPDATE visits SET count = 1; DELETE FROM visits')
    await changeVisits()
    await postgres.query('BEGIN; DROP PUBLICATION shop; CREATE PUBLICATION shop FOR ALL TABLES; COMMIT')
    await expect(changeVisits()).rejects.toThrow('replica identity')
    await postgres.query(`UPDATE orders SET total = ${++total}`)
    await postgres.query(
      'BEGIN; DROP PUBLICATION shop; CREATE PUBLICATION shop FOR TABLE public.orders; COMMIT',
    )
    await changeVisits()
    await updateUntilPublished()

    await postgres.query('INSERT INTO visits SELECT generate_series(1, 10000)')
    const [position] = await postgres.query('SELECT pg_current_wal_lsn()')
    const hasSlot = async (condition) =>
      (await postgres.query(`SELECT 1 FROM pg_replication_slots WHERE ${condition}`)).length > 0
    await until(
      'the slot releases the log of other tables while its own is idle',
      async () => {
        // PostgreSQL moves `restart_lsn` only after a checkpoint, or about every 15 s.
        await postgres.query('CHECKPOINT')
        return hasSlot(`restart_lsn >= '${position}'`)
      },
      WAIT_MS,
    )

    // The slot is now ahead of the offset that Connect has stored, which must not lose or repeat a change.
    const call = async (method, path) => {
      // Connect can wait a minute for the killed broker, and then responds with status 500.
      const isDone = async () => {
        const response = await fetch(connector + path, { method })
        const text = await response.text()
        expect(response.ok || response.status === 500, text).toBe(true)
        return response.ok
      }
      await until(`Connect accepts ${method} ${path}`, isDone, WAIT_MS)
    }
    const stop = async () => {
      await call('PUT', '/stop')
      await until('the connector has stopped', () => hasSlot('NOT active'), WAIT_MS)
    }
    await stop()
    await postgres.query('INSERT INTO orders VALUES (0, 0); DELETE FROM orders')
    await call('PUT', '/resume')
    await until(
      'the tombstones are published',
      () => changes.filter(({ value }) => value === null).length > ROWS,
      WAIT_MS,
    )
    await consumer.close()
    await reading

    const historyOf = (id) =>
      changes
        .filter(({ key }) => key.id === id)
        .map(({ value }) => value && `${value.op}${value.after?.total ?? ''}`)
    const updates = Array.from({ length: total }, (_, index) => `u${index + 1}`)
    expect(historyOf(0)).toEqual(['c0', 'd', null])
    for (let id = 1; id <= ROWS; id++) expect(historyOf(id)).toEqual(['r0', ...updates, 'd', null])

    await stop()
    await call('DELETE', '/offsets')
    await call('DELETE', '')
    await postgres.query(recipeOf('outbox.md', 'pg_drop_replication_slot'))
    const leftovers = 'SELECT slot_name FROM pg_replication_slots; SELECT pubname FROM pg_publication'
    expect(await postgres.query(leftovers)).toEqual([])
    expect(cluster.errors).toEqual([])
  },
)
