/** A page says what is true now, or that it does not know: on three processes, with Kafka's clients, a bucket and dead brokers. */
import { pathToFileURL } from 'node:url'
import { Kafka, logLevel } from 'kafkajs'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { Client, RejectError, silentLogger } from '../../../src/index.ts'
import { createTestSecurity } from '../../../src/node/test-security.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { LineProcess } from '../../support/child-process.ts'
import { ClusterProcesses, until } from '../../support/cluster-processes.ts'
import { inSync } from '../../support/every-broker.ts'
import { confluentKafka, skipUnless } from '../../support/programs.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import {
  button,
  downloadFrom,
  eventually,
  go,
  openAction,
  program,
  rows,
  screenshot,
  stat,
  STEADY_SETTINGS,
  submit,
  useBrowser,
} from './support.ts'

const LONG = { timeout: 300_000 }

/** Commits each record, and fails on `poison` without a commit. */
const LIBRDKAFKA = `
import sys
from confluent_kafka import Consumer
consumer = Consumer({'bootstrap.servers': sys.argv[1], 'group.id': sys.argv[2], 'auto.offset.reset': 'earliest', 'enable.auto.commit': False})
consumer.subscribe([sys.argv[2]])
while True:
    record = consumer.poll(1)
    if record is None or record.error(): continue
    if record.value() in (b'poison', b'end'): break
    consumer.commit(record, asynchronous=False)
consumer.close()
print(record.value().decode(), flush=True)
`

skipUnless(program)('what the console says', () => {
  const openPage = useBrowser()
  let cluster, client, admin
  const open = (path) => openPage(`http://${cluster.bootstrap[0]}/#/${path}`)
  const column = async (page, table, index) => (await rows(page, table)).map((cells) => cells[index])
  const createTopic = async (name, assignments = [[1, 2, 3]], configs = {}) => {
    await admin.createTopics([{ name, assignments, configs }])
    await inSync(cluster.bootstrap, name)
  }
  const send = (topic, values, partition = 0) =>
    client.producer().sendAll(values.map((value) => ({ topic, partition, value })))
  async function sendAborted(topic, values) {
    const transaction = await client.producer({ transactionalId: topic }).beginTransaction()
    for (const value of values) await transaction.send({ topic, partition: 0, value })
    await transaction.abort()
    // An abort may return before its marker is written, and the next record would then take the marker's offset.
    const endOf = async (isolation) =>
      (await admin.listOffsets([{ topic, partition: 0, at: 'latest' }], { isolation }))[0].offset
    await until(
      'the marker is written',
      async () => (await endOf('read_uncommitted')) <= (await endOf('read_committed')),
    )
  }

  /** Each reads the topic in the group of the same name, until `poison` or `end`, and returns that value. */
  const consumers = {
    async kafkajs(name) {
      const kafka = new Kafka({ brokers: [...cluster.bootstrap], logLevel: logLevel.NOTHING })
      const consumer = kafka.consumer({
        groupId: name,
        maxWaitTimeInMs: 100,
        retry: { retries: 0, restartOnFailure: async () => false },
      })
      await consumer.subscribe({ topic: name, fromBeginning: true })
      const last = await new Promise((resolve) => {
        void consumer.run({
          autoCommitThreshold: 1,
          eachMessage: async ({ message }) => {
            if (!['poison', 'end'].includes(String(message.value))) return
            resolve(String(message.value))
            throw new Error('Cannot handle the record')
          },
        })
      })
      await consumer.disconnect()
      return last
    },
    librdkafka: (name) =>
      new LineProcess(confluentKafka().command, ['-c', LIBRDKAFKA, cluster.bootstrap.join(), name]).line(),
  }

  async function unblocks(kind) {
    await createTopic(kind)
    await send(kind, ['good'])
    await sendAborted(kind, ['a', 'b', 'c'])
    await send(kind, ['poison', 'end'])
    expect(await consumers[kind](kind)).toBe('poison')
    const page = await open(`groups/${kind}`)
    const link = page.getByRole('table', { name: 'Offsets' }).getByRole('link', { name: '5', exact: true })
    expect(await link.getAttribute('href')).toContain('at=5')
    await submit(await openAction(page, `Reset ${kind}-0`), 'Reset')
    expect(await consumers[kind](kind)).toBe('end')
  }

  beforeAll(async () => {
    const settings = {
      ...STEADY_SETTINGS,
      'broker.session.timeout.ms': '6000',
      'group.initial.rebalance.delay.ms': '0',
      'remote.log.storage.system.enable': 'true',
      'remote.log.storage.url': pathToFileURL(temporaryDirectory('console-bucket')).href,
    }
    cluster = await ClusterProcesses.start({ directory: temporaryDirectory('console'), settings })
    client = new Client({ bootstrap: cluster.bootstrap, logger: silentLogger })
    admin = client.admin()
  })

  afterAll(async () => {
    await cluster?.kill()
    void client?.close()
  })

  it('unblocks a group of kafkajs behind aborted records', LONG, () => unblocks('kafkajs'))
  skipUnless(confluentKafka())('librdkafka', () => {
    it('unblocks a group behind aborted records', LONG, () => unblocks('librdkafka'))
  })

  it('shows a partition without a commit, and skips no record after a trim', LONG, async () => {
    await createTopic('orders', [
      [1, 2, 3],
      [2, 3, 1],
    ])
    await send('orders', ['0', '1', '2', '3', '4', '5', '6', '7'])
    await send('orders', ['poison', 'good'], 1)
    await admin.alterGroupOffsets('billing', [{ topic: 'orders', partition: 0, offset: 2 }])
    const live = await open('topics/orders/records?partition=0')
    await eventually(async () => (await rows(live, 'Records')).length).toBe(8)
    const page = await open('topics/orders')
    const trim = await openAction(page, 'Trim records')
    await trim.getByLabel('Partition').selectOption('0')
    await trim.getByLabel('First offset to keep').fill('6')
    await trim.getByText('Not finished with these records: billing').waitFor()
    await trim.getByLabel('to confirm').fill('orders')
    await submit(trim, 'Trim')
    await eventually(() => column(live, 'Records', 1)).toEqual(['7', '6'])
    await go(live, 'topics/orders/records?partition=0&from=offset&at=2')
    await live.getByText('Offset 2 is deleted').waitFor()

    await go(page, 'groups/billing')
    await eventually(async () => (await rows(page, 'Offsets')).map((cells) => cells.slice(1, 6))).toEqual([
      ['0', '2', '6', '8', '2'],
      ['1', '–', '0', '2', '0–2'],
    ])
    for (const partition of [0, 1]) await submit(await openAction(page, `Reset orders-${partition}`), 'Reset')
    expect((await admin.listGroupOffsets(['billing']))[0].offsets).toMatchObject([
      { offset: 6 },
      { offset: 1 },
    ])
    await admin.deleteGroups(['billing'])
    await page.getByText('Not found').waitFor()
    expect(await page.locator('main button[aria-haspopup]').count()).toBe(0)
  })

  it('downloads no aborted record, and finds decoded values, also in a tiered topic', LONG, async () => {
    const configs = { 'remote.storage.enable': 'true', 'segment.ms': 1000, 'local.retention.ms': 1 }
    await createTopic('archive', undefined, configs)
    await client.schemas().register('archive-value', { type: 'AVRO', schema: '"long"' })
    const encode = await client.schemas().jsonEncoder({ subject: 'archive-value' })
    await send('archive', [encode('471100')])
    await sendAborted('archive', ['aborted'])
    await send('archive', ['last'])
    await admin.createRestorePoint()
    const page = await open('topics/archive/records?from=oldest')
    await eventually(async () => (await rows(page, 'Records')).length).toBe(3)
    const lines = String(await downloadFrom(page, button(page, 'Download')))
      .trim()
      .split('\n')
    expect(lines.map((line) => JSON.parse(line).offset)).toEqual([0, 3])
    await go(page, 'topics/archive/records?from=oldest&q=4711')
    await eventually(() => column(page, 'Records', 1)).toEqual(['0'])
  })

  it(
    "follows a job that was found by name, and shows its stack and the dead letters' errors",
    LONG,
    async () => {
      const jobs = client.jobs('mail', {
        partitions: 1,
        outcomes: true,
        deliveryLimit: 2,
        retryBackoffMs: 3_600_000,
      })
      await jobs.add('retried', { name: 'welcome' })
      const page = await open('queues/mail?q=welcome')
      await eventually(() => column(page, 'Jobs', 2)).toEqual(['Waiting'])
      let message = 'old error'
      void jobs.run(
        function sendMail({ value }) {
          throw value === 'retried' ? new Error('the server is down') : new RejectError(message)
        },
        { onError() {} },
      )
      await eventually(() => column(page, 'Jobs', 2)).toEqual(['Delayed'])
      await go(page, 'queues/mail/mail:0:0')
      const stack = page.getByRole('region', { name: 'Stack trace' }).getByText('sendMail')
      await stack.waitFor()
      await submit(await openAction(page, 'Run job now'), 'Run the job now')
      await page.getByText('It failed.').waitFor()
      await stack.waitFor()

      await admin.discardDeadLetters('mail')
      await Promise.all([1, 2, 3].map((number) => jobs.add(`rejected ${number}`)))
      await go(page, 'queues/mail')
      await eventually(() => rows(page, 'Errors')).toEqual([['3', 'old error']])
      message = 'new error'
      await admin.redriveDeadLetters('mail', { limit: 1 })
      await eventually(() => rows(page, 'Errors')).toEqual([
        ['2', 'old error'],
        ['1', 'new error'],
      ])
      await jobs.close()
    },
  )

  it('signs in with a client certificate, and has its rights', LONG, async () => {
    const { security, settings } = await createTestSecurity()
    const broker = await BrokerProcess.forTest({
      directory: temporaryDirectory('console'),
      settings: {
        ...Object.fromEntries(Object.entries(settings).filter(([name]) => /^(ssl|authorizer)\./.test(name))),
        'listener.security.protocol.map': 'ANY:SSL',
        'ssl.client.auth': 'required',
        'super.users': 'User:CN=operator',
      },
    })
    const origin = `https://localhost:${broker.port}`
    const visit = async (subject) => {
      const { cert, key } = await security.issueCertificate(subject)
      const clientCertificates = [{ origin, cert: Buffer.from(cert), key: Buffer.from(key) }]
      return openPage(`${origin}/#/topics`, { ignoreHTTPSErrors: true, clientCertificates })
    }
    const operator = await visit('CN=operator')
    const create = await openAction(operator, 'Create topic')
    await create.getByLabel('Name').fill('secret')
    await submit(create, 'Create')
    const stranger = await visit('CN=stranger')
    await go(stranger, 'topics/secret')
    await stranger.getByText('Not permitted').waitFor()
    onTestFinished(() => Promise.all([operator.close(), stranger.close()]))
  })

  // Last, because it kills brokers.
  it('shows a dead leader, and on every page a lost quorum', LONG, async () => {
    await createTopic('alone', [[3]])
    await send('alone', ['unreachable'])
    const page = await open('topics/alone/records?from=oldest')
    await eventually(async () => (await rows(page, 'Records')).length).toBe(1)
    await cluster.broker(3).kill()
    await page.getByText('1 without a leader').waitFor()
    await button(page, 'Reload').click()
    await page.getByText('1 partition unavailable').waitFor()
    await go(page, 'brokers/3')
    await page.getByText('Broker 3 is down').waitFor()

    await cluster.broker(2).kill()
    await eventually(async () => (await admin.describeCluster()).controllerId).toBe(null)
    await go(page, '')
    await eventually(() => stat(page, 'Brokers up')).toBe('Unknown')
    await eventually(() => stat(page, 'Health')).toBe('Unavailable')
    await page.getByText('Cannot reach broker 2').waitFor()
    await screenshot(page, 'lost-quorum')
    expect(await page.locator('main').textContent()).not.toContain('Cannot reach broker 1')
    await page.reload()
    await page.getByText('No controller is active', { exact: true }).waitFor()
    for (const link of await page.locator('nav[aria-label=Sections] a').all()) {
      await link.click()
      await page.getByText('No controller is active', { exact: true }).waitFor()
      expect(await page.locator('main .status, main .stat').allTextContents()).not.toContainEqual(
        expect.stringMatching(/Healthy|All in sync|^In sync/),
      )
    }
  })
})
