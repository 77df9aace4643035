/** examples/outbox as processes, on PostgreSQL, PgBouncer and three brokers. `bash .ci/run outbox` installs what it needs. */
import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { replicationSettings } from '../../../src/env/node/launch/cluster-settings.ts'
import { Client, json, silentLogger, text } from '../../../src/index.ts'
import { LineProcess } from '../../support/child-process.ts'
import { ClusterProcesses, until } from '../../support/cluster-processes.ts'
import { compileWithCompat } from '../../support/compile-with-compat.ts'
import { Postgres } from '../../support/postgres.ts'
import { REPOSITORY } from '../../support/repository.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

const EXAMPLE = join(REPOSITORY, 'examples/outbox')
const TOPIC = 'order-events'
const WAIT_MS = 120_000
const SHORT_WINDOW_MS = 1000
const LONG = { timeout: 900_000 }
const directory = await compileWithCompat((target) => cpSync(EXAMPLE, target, { recursive: true }))

/** With a `poolSize`, the example connects through PgBouncer. */
async function start(brokers, poolSize = null) {
  const postgres = await Postgres.forTest()
  for (const file of [join(EXAMPLE, 'schema.sql'), join(import.meta.dirname, 'ledger.sql')])
    await postgres.query(readFileSync(file, 'utf8'))
  const cluster = await ClusterProcesses.forTest({
    directory: temporaryDirectory('outbox'),
    brokers,
    settings: replicationSettings(brokers),
  })
  const client = new Client({ bootstrap: cluster.bootstrap, logger: silentLogger })
  onTestFinished(() => client.close())
  const env = {
    DATABASE_URL: poolSize === null ? postgres.url : await postgres.startPooler(poolSize),
    BOOTSTRAP: cluster.bootstrap.join(),
    PORT: '0',
    LOCK_TTL_MS: '5000',
  }
  const launch = (name) => {
    const child = new LineProcess(process.execPath, [join(directory, name)], { env })
    onTestFinished(() => child.kill('SIGKILL'))
    return child
  }
  const service = launch('service.js')
  const url = (await service.line()).split(' ').at(-1)
  const waitForRow = (what, sql) => until(what, async () => (await postgres.query(sql)).length > 0, WAIT_MS)
  return {
    ...{ postgres, cluster, client, service, waitForRow },
    databaseUrl: env.DATABASE_URL,
    startRelay: () => launch('relay.js'),
    async post(order) {
      const headers = { 'content-type': 'application/json' }
      const response = await fetch(`${url}/orders`, { method: 'POST', headers, body: JSON.stringify(order) })
      await response.text()
      return response.status
    },
    drained: () => waitForRow('the outbox is empty', 'SELECT 1 WHERE NOT EXISTS (SELECT FROM outbox)'),
    stall: () => postgres.query('INSERT INTO stall DEFAULT VALUES'),
    stalled: () =>
      waitForRow(
        'a relay has published events that it cannot delete',
        "SELECT pid FROM pg_stat_activity WHERE query LIKE 'DELETE FROM outbox%' AND wait_event = 'PgSleep'",
      ),
    unstall: () => postgres.query('DELETE FROM stall'),
    async shortenWindow() {
      const set = { 'deduplication.window.ms': SHORT_WINDOW_MS }
      await client.admin().alterConfigs([{ type: 'topic', name: TOPIC, set }])
    },
    async events() {
      const events = []
      const options = { topics: [TOPIC], from: 'beginning', untilEnd: true, key: text, value: json() }
      for await (const record of client.consumer(options)) events.push(record)
      return events
    },
  }
}

const orderOf = (id, customer = 'ada', total = 0) => ({ id, customer, total })
const idsOf = (events) => events.map(({ value }) => value.id)
const tokenOf = (relay) => Number(relay.outLines.at(-1)?.split(' ').at(-1) ?? 0)
const outlastWindow = () => pause(2 * SHORT_WINDOW_MS)

it.for([
  ['directly', null],
  ['through PgBouncer', 4],
])(
  'each committed order has one event, in order for its customer, whichever process is killed: %s',
  LONG,
  async ([, poolSize]) => {
    const shop = await start(3, poolSize)
    const { postgres, cluster, client } = shop
    const relays = [shop.startRelay(), shop.startRelay()]
    const confirmed = []
    let isOrdering = true
    onTestFinished(() => void (isOrdering = false))
    const callers = Array.from({ length: 8 }, async (_, caller) => {
      for (let count = 0; isOrdering; count++) {
        // The total is the commit's delay in ms, and a negative one fails the commit.
        const mix = caller * 7 + count * 13
        const order = orderOf(
          `${caller}-${count}`,
          `customer-${mix % 5}`,
          mix % 17 === 0 ? -1 : (mix * 11) % 90,
        )
        let status = await shop.post(order)
        while (status === 503 && order.total >= 0 && isOrdering)
          status = await pause(100).then(() => shop.post(order))
        if (status < 300) confirmed.push(order.id)
      }
    })
    const progress = async () => {
      const count = confirmed.length
      await until('more orders are confirmed', () => confirmed.length > count + 30, WAIT_MS)
      const [last] = await postgres.query('SELECT last_value FROM outbox_position_seq')
      await shop.waitForRow(
        'they are published',
        `SELECT 1 WHERE NOT EXISTS (SELECT FROM outbox WHERE position <= ${last})`,
      )
    }
    const faults = {
      async relay() {
        const index = tokenOf(relays[0]) > tokenOf(relays[1]) ? 0 : 1
        await relays[index].kill('SIGKILL')
        return () => void (relays[index] = shop.startRelay())
      },
      async database() {
        await postgres.kill()
        await postgres.start()
        return () => undefined
      },
      async leader() {
        const partitionsOf = async () => (await client.admin().describeTopics([TOPIC]))[0].partitions
        const { partition } = (await shop.events()).at(-1)
        const broker = cluster.broker((await partitionsOf())[partition].leader)
        await broker.kill()
        return async () => {
          await broker.restart()
          await until(
            'all replicas are in sync',
            async () => (await partitionsOf()).every(({ isr }) => isr.length === 3),
            WAIT_MS,
          )
        }
      },
    }

    await progress()
    for (const isBeforeDeletion of [true, false])
      for (const inject of Object.values(faults)) {
        if (isBeforeDeletion) await shop.stall().then(shop.stalled)
        const repair = await inject()
        await shop.unstall()
        await progress()
        await repair()
      }
    isOrdering = false
    await Promise.all(callers)
    await shop.drained()

    const ledger = await postgres.query('SELECT customer, id FROM ledger ORDER BY customer, number')
    const events = await shop.events()
    const byCustomer = events.toSorted((a, b) => a.key.localeCompare(b.key))
    expect(byCustomer.map(({ key, value }) => `${key}|${value.id}`)).toEqual(ledger)
    expect(idsOf(events)).toEqual(expect.arrayContaining(confirmed))
  },
)

it('the example leaves no setting, lock or statement in a session that PgBouncer shares', LONG, async () => {
  const shop = await start(1, 1)
  expect(await shop.post(orderOf('1')), shop.service.outLines.join('\n')).toBe(201)
  shop.startRelay()
  await shop.drained()
  const leftovers = `SELECT name FROM pg_settings WHERE source = 'session' AND name LIKE '%timeout';
    SELECT locktype FROM pg_locks WHERE locktype = 'advisory';
    SELECT name FROM pg_prepared_statements;
    SELECT pg_listening_channels()`
  expect(await shop.postgres.query(leftovers, shop.databaseUrl)).toEqual([])
})

it('PostgreSQL ends a blocked statement and a hanging transaction behind PgBouncer', LONG, async () => {
  const shop = await start(1, 4)
  const isBlocked = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'relation'"
  const unlock = await shop.postgres.begin('LOCK outbox')
  const relay = shop.startRelay()
  expect(await shop.post(orderOf('1'))).toBe(503)
  expect(await shop.service.line()).toContain('statement timeout')
  expect(await relay.errLine((line) => line.startsWith('Cannot publish'))).toContain('statement timeout')
  await relay.kill('SIGTERM')

  const status = shop.post(orderOf('2'))
  await shop.waitForRow('the service holds the lock of its key', isBlocked)
  process.kill(shop.service.pid, 'SIGSTOP')
  await unlock()
  await shop.waitForRow(
    'the key is free',
    "SELECT 1 WHERE NOT EXISTS (SELECT FROM pg_locks WHERE locktype = 'advisory')",
  )
  process.kill(shop.service.pid, 'SIGCONT')
  expect(await status).toBe(503)
  expect(await shop.post(orderOf('2'))).toBe(201)
})

it('an event is published although a later one was committed and published before it', LONG, async () => {
  const shop = await start(1)
  const relay = shop.startRelay()
  const commit = await shop.postgres.begin(`INSERT INTO outbox (key, value) VALUES ('bob', '{"id":"early"}')`)
  await shop.post(orderOf('late'))
  await shop.drained()
  expect(idsOf(await shop.events())).toEqual(['late'])
  await commit()
  await shop.drained()
  expect(idsOf(await shop.events()).sort()).toEqual(['early', 'late'])
  expect(await relay.kill('SIGTERM')).toEqual({ code: 0, signal: null })
})

it('a repeated, conflicting, invalid or failed order makes no event', LONG, async () => {
  const shop = await start(1)
  const statuses = []
  for (const order of [
    orderOf('1'),
    orderOf('1'),
    orderOf('1', 'bob'),
    orderOf('\0'),
    orderOf('2', 'ada', -1),
  ])
    statuses.push(await shop.post(order))
  expect(statuses).toEqual([201, 200, 409, 400, 503])
  shop.startRelay()
  await shop.drained()
  expect(await shop.events()).toMatchObject([
    { key: 'ada', value: { type: 'order-placed', ...orderOf('1') } },
  ])
})

it(
  'an event that the topic rejects is kept and named, and no event of its key overtakes it',
  LONG,
  async () => {
    const shop = await start(1)
    const relay = shop.startRelay()
    await relay.line()
    const limitTo = (bytes) =>
      shop.client.admin().alterConfigs([{ type: 'topic', name: TOPIC, set: { 'max.message.bytes': bytes } }])
    await limitTo(1000)
    await shop.postgres.query(`INSERT INTO outbox (key, value) VALUES
    ('ada', '{"id":"large","text":"${'x'.repeat(2000)}"}'), ('ada', '{"id":"next"}'), ('bob', '{"id":"other"}')`)
    await relay.errLine((line) => line.includes('position 1 '))
    expect(idsOf(await shop.events())).toEqual(['other'])
    await limitTo(1_000_000)
    await shop.drained()
    expect(idsOf(await shop.events()).filter((id) => id !== 'other')).toEqual(['large', 'next'])
  },
)

it('a rejected event does not make the relay pause while other keys have events', LONG, async () => {
  const shop = await start(1)
  const relay = shop.startRelay()
  await relay.line()
  await shop.client
    .admin()
    .alterConfigs([{ type: 'topic', name: TOPIC, set: { 'max.message.bytes': 50_000 } }])
  await shop.postgres.query(`BEGIN;
    INSERT INTO outbox (key, value) VALUES ('ada', '"${'x'.repeat(60_000)}"');
    INSERT INTO outbox (key, value) SELECT n, '{}' FROM generate_series(1, 1000) n;
    COMMIT;`)
  await relay.errLine((line) => line.endsWith('Trying again'))
  expect(await shop.postgres.query('SELECT count(*) FROM outbox')).toEqual(['1'])
})

it(
  'an outage beyond the window repeats the batch that was not deleted, and loses nothing',
  LONG,
  async () => {
    const shop = await start(1)
    await shop.stall()
    for (const id of ['1', '2']) await shop.post(orderOf(id))
    const relay = shop.startRelay()
    await shop.stalled()
    await relay.kill('SIGKILL')
    await shop.unstall()
    await shop.shortenWindow()
    await shop.post(orderOf('3'))
    await outlastWindow()
    shop.startRelay()
    await shop.drained()
    expect(idsOf(await shop.events())).toEqual(['1', '2', '1', '2', '3'])
  },
)

it(
  'a relay that was suspended beyond the window does not publish the rows that it had read',
  LONG,
  async () => {
    const shop = await start(1)
    const suspended = shop.startRelay()
    await suspended.line()
    await shop.shortenWindow()
    const commit = await shop.postgres.begin(
      `LOCK outbox; INSERT INTO outbox (key, value) VALUES ('ada', '{"id":"1"}')`,
    )
    await shop.waitForRow('the relay reads', "SELECT pid FROM pg_stat_activity WHERE wait_event = 'relation'")
    process.kill(suspended.pid, 'SIGSTOP')
    await commit()
    shop.startRelay()
    await shop.post(orderOf('2'))
    await shop.drained()
    await outlastWindow()
    const errorCount = suspended.errLines.length
    process.kill(suspended.pid, 'SIGCONT')
    await until(
      'the relay fails',
      () => suspended.errLines.slice(errorCount).some((line) => line.startsWith('Cannot publish')),
      WAIT_MS,
    )
    expect(idsOf(await shop.events())).toEqual(['1', '2'])
  },
)

it('keeps an unsent event that has the position of a sent one, as after a failover', LONG, async () => {
  const shop = await start(1)
  await shop.startRelay().line()
  const { pid } = shop.cluster.broker(1)
  process.kill(pid, 'SIGSTOP')
  await shop.post(orderOf('lost'))
  await pause(1000) // The relay reads the row, and waits for the broker.
  await shop.postgres.query(`UPDATE outbox SET id = gen_random_uuid(), value = '{"id":"new"}'`)
  process.kill(pid, 'SIGCONT')
  await shop.drained()
  expect(idsOf(await shop.events())).toEqual(['lost', 'new'])
})
