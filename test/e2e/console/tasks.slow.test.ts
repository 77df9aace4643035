/** An operator's tasks in Chromium, on three processes of which the browser reaches only one, through a port forward. */
import { pathToFileURL } from 'node:url'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { Client, keyPartitioner } from '../../../src/index.ts'
import { ClusterProcesses } from '../../support/cluster-processes.ts'
import { inSync } from '../../support/every-broker.ts'
import { reservePorts } from '../../support/free-ports.ts'
import { skipUnless } from '../../support/programs.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { openPortForward } from './port-forward.ts'
import {
  button,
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

const ORDER_COUNT = 48_000
const ORDER_PARTITIONS = 6
const PADDING = 'x'.repeat(400)
const MIB = 1024 * 1024

skipUnless(program)('the console behind a port forward', () => {
  const openPage = useBrowser()
  let cluster, client, admin, producer, forward
  const open = (path) => openPage(`http://127.0.0.1:${forward.port}/#/${path}`)
  const column = async (page, table, index) => (await rows(page, table)).map((cells) => cells[index])
  const portOf = (nodeId) => Number(cluster.bootstrap[nodeId - 1].split(':')[1])
  const replicasOf = async (name) =>
    (await admin.describeTopics([name]))[0].partitions.map(({ replicas }) => replicas)
  const createTopic = async (name, assignments, configs = {}) => {
    await admin.createTopics([{ name, assignments, configs }])
    await eventually(async () => (await admin.listTopics()).map((one) => one.name)).toContain(name)
  }
  const begin = async (transactionalId, records) => {
    const transaction = await client
      .producer({ transactionalId, transactionTimeoutMs: 600_000 })
      .beginTransaction()
    for (const record of records) await transaction.send(record)
    return transaction
  }

  beforeAll(async () => {
    const settings = {
      ...STEADY_SETTINGS,
      'broker.session.timeout.ms': '6000',
      'websocket.origins': '',
      'remote.log.storage.system.enable': 'true',
      'remote.log.storage.url': pathToFileURL(temporaryDirectory('console-bucket')).href,
      'remote.log.upload.max.delay.ms': '600000',
    }
    cluster = await ClusterProcesses.start({ directory: temporaryDirectory('console'), settings })
    forward = await openPortForward(portOf(1))
    client = new Client({ bootstrap: cluster.bootstrap })
    admin = client.admin()
    producer = client.producer()
  })

  afterAll(async () => {
    forward?.close()
    await client?.close()
    await cluster?.kill()
  })

  it('reaches every broker, also where only the advertised port of one is forwarded', async () => {
    await createTopic('spread', [[1], [2], [3]])
    const ids = ['a', 'b', 'c', 'd', 'e', 'f']
    for (const [index, id] of ids.entries())
      await (await begin(id, [{ topic: 'spread', partition: index % 3, value: id }])).commit()
    expect(
      new Set((await admin.describeTransactions(ids)).map(({ coordinator }) => coordinator)).size,
    ).toBeGreaterThan(1)
    const page = await open('acls')
    const ports = new Set()
    page.on('websocket', (socket) => ports.add(Number(new URL(socket.url()).port)))
    await go(page, 'topics/spread')
    await eventually(async () => (await column(page, 'Records', 4)).sort()).toEqual(ids)
    await go(page, 'transactions')
    await eventually(() => column(page, 'Transactions', 0)).toEqual(ids)
    expect([...ports]).toEqual([forward.port])

    const direct = await openPage(`http://${cluster.bootstrap[0]}/#/acls`)
    const [closedPort] = await reservePorts(1)
    await direct.addInitScript((port) => {
      globalThis.WebSocket = class extends WebSocket {
        constructor(url, protocols) {
          super(new URL(url).host === location.host ? url : `ws://127.0.0.1:${port}`, protocols)
        }
      }
    }, closedPort)
    await direct.reload()
    await go(direct, 'topics/spread')
    await eventually(async () => (await column(direct, 'Records', 4)).sort()).toEqual(ids)
  })

  it('finds a record by key, header or JSON field, with progress and cancel', async () => {
    await createTopic(
      'orders',
      Array.from({ length: ORDER_PARTITIONS }, (_, index) => [1 + (index % 3)]),
    )
    await client.producer({ batchBytesMax: 16_384 }).sendAll(
      Array.from({ length: ORDER_COUNT }, (_, index) => ({
        topic: 'orders',
        key: `order-${index}`,
        value: JSON.stringify({ customer: { id: index }, note: PADDING }),
        headers: { trace: `t${index}` },
      })),
    )
    const page = await open('topics/orders/settings')
    await page.getByText('cleanup.policy').waitFor()
    const before = forward.receivedBytes
    await go(page, 'topics/orders/records?from=oldest&by=key&q=order-4711')
    await eventually(() => column(page, 'Records', 3)).toEqual(['order-4711'])
    await button(page, 'Reload').waitFor()
    const partition = keyPartitioner('orders', Buffer.from('order-4711'), ORDER_PARTITIONS)
    await page.getByText(`Reading only partition ${partition}`).waitFor()
    expect(forward.receivedBytes - before).toBeLessThan((ORDER_COUNT * PADDING.length) / 3)
    await screenshot(page, 'key')
    await button(page, 'Search all partitions').click()
    await page.getByText('1 record, searched 48,000 records').waitFor()

    await page.getByLabel('Search by').selectOption('header')
    await page.getByLabel('Header to find').fill('trace')
    await page.getByLabel('Exact value').fill('t471')
    await eventually(() => column(page, 'Records', 3)).toEqual(['order-471'])

    forward.connectionBytesMax = 3 * MIB
    onTestFinished(() => void (forward.connectionBytesMax = Infinity))
    await page.getByLabel('Search by').selectOption('field')
    await page.getByLabel('Field to find').fill('customer.id')
    await page.getByLabel('Exact value').fill('47')
    await eventually(() => column(page, 'Records', 3)).toEqual(['order-47'])
    await eventually(() => page.getByLabel('Search progress').getAttribute('aria-valuenow')).toMatch(
      /^[1-6]\d$/,
    )
    await screenshot(page, 'searching')
    await button(page, 'Cancel').click()
    await page.getByText(/^Cancelled at \d\d%$/).waitFor()
    expect(await column(page, 'Records', 3)).toEqual(['order-47'])
    await admin.deleteTopics(['orders'])
  })

  it('decodes integer keys, and marks aborted records', async () => {
    await createTopic('ledger', [[2]])
    const record = (key, value) => ({ topic: 'ledger', key: Buffer.from(key, 'hex'), value })
    await producer.send(record('0000002a', 'plain'))
    await (await begin('ledger', [record('fffffffe', 'undone')])).abort()
    await (await begin('ledger', [record('7fffffffffffffff', 'done')])).commit()
    const late = await begin('ledger', [record('000000000000002a', 'late')])
    const page = await open('topics/ledger/records?from=oldest')
    await eventually(() => column(page, 'Records', 4)).toEqual([
      'plain',
      'Abortedundone',
      'done',
      'Pendinglate',
    ])
    expect(await column(page, 'Records', 3)).toEqual(['42', '-2', '9223372036854775807', '42'])
    await screenshot(page, 'aborted')
    await late.abort()
    await eventually(async () => (await column(page, 'Records', 4))[3]).toBe('Abortedlate')
    await page.getByLabel('Search by').selectOption('key')
    await page.getByLabel('Key to find').fill('42')
    await eventually(() => column(page, 'Records', 4)).toEqual(['plain', 'Abortedlate'])
    await button(page, 'Open offset 0 of partition 0').click()
    await page.getByText('Key as an integer: 42').waitFor()
    await screenshot(page, 'drawer')
  })

  it('unblocks a group: skips one record of one partition, and aborts the transaction that holds another', async () => {
    await createTopic('jobs', [[2], [3]])
    const timestamp = Date.now() - 3 * 3_600_000
    await producer.sendAll(
      ['fine', 'poison', 'next'].map((value) => ({ topic: 'jobs', partition: 0, value, timestamp })),
    )
    await (await begin('earlier', [{ topic: 'jobs', partition: 1, value: 'fine' }])).commit()
    const stuck = await begin(
      'billing',
      [0, 1].map((partition) => ({ topic: 'jobs', partition, value: 'open' })),
    )
    await admin.alterGroupOffsets(
      'workers',
      [0, 1].map((partition) => ({ topic: 'jobs', partition, offset: 1 })),
    )

    const page = await open('topics/jobs/consumers')
    await eventually(() => rows(page, 'Consumers')).toEqual([['workers', 'Group', 'Empty', '0', '2', '5']])
    await screenshot(page, 'consumers')
    await page.getByRole('link', { name: 'workers' }).click()
    await eventually(() => stat(page, 'Lag in time')).toBe('3 h')
    const effects = async () => (await column(page, 'Open transactions', 4)).join()
    await eventually(effects).toBe('None at present,None at present')
    await screenshot(page, 'group')
    await page.getByTitle('Show jobs-0 from offset 1').click()
    await eventually(async () => (await column(page, 'Records', 4))[0]).toBe('poison')
    await page.goBack()

    const reset = await openAction(page, 'Reset jobs-0')
    await eventually(() => rows(page, 'Preview')).toEqual([['jobs', '0', '1', '2', '+1', '2']])
    await screenshot(page, 'reset')
    await submit(reset, 'Reset')
    expect((await admin.listGroupOffsets(['workers']))[0].offsets).toMatchObject([
      { partition: 0, offset: 2 },
      { partition: 1, offset: 1 },
    ])
    // Here the committed offset is that of a marker, which is not the record to skip.
    const other = await openAction(page, 'Reset jobs-1')
    await eventually(() => rows(page, 'Preview')).toEqual([['jobs', '1', '1', '3', '+2', '0']])
    await submit(other, 'Cancel')
    const consumer = client.consumer({ group: 'workers', topics: ['jobs'] })
    onTestFinished(() => consumer.close())
    void consumer.run(() => undefined)
    await eventually(effects).toBe('Holds the group,Holds the group')
    await button(page, 'Abort billing').first().click()
    await submit(page.getByRole('dialog'), 'Abort')
    await page.getByRole('region', { name: 'Open transactions' }).waitFor({ state: 'detached' })
    await expect(stuck.commit()).rejects.toThrow(/fenced|epoch/i)
  })

  it('trims what it has previewed, and not what arrives meanwhile', async () => {
    await createTopic('logs', [[2], [3]])
    const send = () =>
      producer.sendAll([0, 0, 0, 1, 1].map((partition) => ({ topic: 'logs', partition, value: 'line' })))
    await send()
    const page = await open('topics/logs/partitions')
    const trim = await openAction(page, 'Trim records')
    await trim.getByLabel('First offset to keep').fill('-1')
    await trim.getByText('Cannot use "-1" as the offset').waitFor()
    await trim.getByLabel('Partition').selectOption('0')
    await trim.getByLabel('Delete').selectOption('latest')
    await eventually(() => rows(page, 'Preview')).toEqual([['0', '0', '3', '3', '0']])
    await trim.getByText(/^Frees [1-9]\d* B on 1 replica\.$/).waitFor()
    expect(await button(trim, 'Trim').isDisabled()).toBe(true)
    await trim.getByLabel('Type logs to confirm').fill('logs')
    await screenshot(page, 'trim')
    await send()
    await submit(trim, 'Trim')
    expect(
      await admin.listOffsetRanges([0, 1].map((partition) => ({ topic: 'logs', partition }))),
    ).toMatchObject([
      { startOffset: 3, endOffset: 6 },
      { startOffset: 0, endOffset: 4 },
    ])
  })

  it('sets, edits and deletes a quota', async () => {
    const page = await open('quotas')
    const create = await openAction(page, 'Set quota')
    await create.getByLabel('User name').fill('<b>eve</b>')
    await create.getByLabel('Client ID scope').selectOption('default')
    await create.getByLabel('Produced bytes').fill('fast')
    await button(create, 'Save').click()
    await create.getByText('Cannot use "fast" as a limit').waitFor()
    await screenshot(page, 'quota-form')
    await create.getByLabel('Produced bytes').fill(String(MIB))
    await submit(create, 'Save')
    await eventually(() => rows(page, 'Quotas')).toEqual([['<b>eve</b>', 'default', '1 MiB/s', '–', '–', '']])
    await screenshot(page, 'quotas')
    const edit = await openAction(page, 'Edit the quota of user <b>eve</b> with the default client')
    await edit.getByLabel('Produced bytes').fill('')
    await edit.getByLabel('Request time').fill('12.5')
    await submit(edit, 'Save')
    await eventually(() => admin.describeQuotas()).toMatchObject([
      { user: '<b>eve</b>', clientId: null, producerByteRate: null, requestPercentage: 12.5 },
    ])
    await submit(
      await openAction(page, 'Delete the quota of user <b>eve</b> with the default client'),
      'Delete',
    )
    await eventually(() => admin.describeQuotas()).toEqual([])
  })

  it('shows the upload lag and remote size of a tiered topic, and the newest restore point', async () => {
    await createTopic('archive', [[2]], { 'remote.storage.enable': 'true' })
    await producer.send({ topic: 'archive', value: new Uint8Array(20 * 1024) })
    const page = await open('topics/archive/partitions')
    const sizes = () =>
      Promise.all(['Local size', 'Remote size', 'Upload lag'].map((name) => stat(page, name)))
    await eventually(sizes).toEqual(['20 KiB', '0 B', '20 KiB'])
    await screenshot(page, 'tiered')
    const { timestampMs } = await admin.createRestorePoint()
    await page.reload()
    await eventually(sizes).toEqual(['20 KiB', '20 KiB', '0 B'])
    await go(page, '')
    const shown = page.getByRole('group', { name: 'Restore point' }).locator('small')
    await eventually(async () => Date.parse(await shown.textContent())).toBeGreaterThan(timestampMs - 1000)
  })

  it("moves a partition, and previews, cancels and runs the balancer's plan", async () => {
    await createTopic(
      'skewed',
      Array.from({ length: 9 }, () => [1]),
      // A partition below its minimum is copied without the throttle.
      { 'min.insync.replicas': 1 },
    )
    await producer.sendAll(
      Array.from({ length: 45 }, (_, index) => ({
        topic: 'skewed',
        partition: index % 9,
        value: new Uint8Array(500_000),
      })),
    )
    const page = await open('topics/skewed/partitions')
    const move = await openAction(page, 'Move skewed-0')
    await move.getByLabel('Brokers').fill('9')
    await button(move, 'Move').click()
    await move.getByText('INVALID_REPLICA_ASSIGNMENT').waitFor()
    await screenshot(page, 'move')
    await move.getByLabel('Brokers').fill('2')
    await submit(move, 'Move')
    await eventually(async () => (await replicasOf('skewed'))[0]).toEqual([2])

    await go(page, 'balancer?exclude=1,2,3')
    await page.getByRole('alert').getByText('Cannot balance the cluster').waitFor()
    expect(await button(page, 'Run the plan').count()).toBe(0)
    await page.getByLabel('Brokers to empty').fill('')
    await eventually(() => column(page, 'Planned moves', 0)).toContain('skewed')
    expect((await admin.describeBalance()).state).toBe('idle')
    await screenshot(page, 'plan')
    const start = await openAction(page, 'Run the plan')
    await start.getByLabel('Throttle').fill('1024')
    await submit(start, 'Run')
    await page.getByLabel('Balancer progress').waitFor({ state: 'attached' })
    await eventually(() => column(page, 'Moving now', 0)).toContain('skewed')
    await screenshot(page, 'running')
    await submit(await openAction(page, 'Cancel the run'), 'Cancel the run')
    await eventually(() => stat(page, 'State')).toBe('Cancelled')
    await eventually(() => admin.listPartitionReassignments()).toEqual([])

    await submit(await openAction(page, 'Run the plan'), 'Run')
    await page.getByText('The cluster is balanced').waitFor()
    expect(await stat(page, 'State')).toBe('Finished')
    expect(new Set((await replicasOf('skewed')).flat()).size).toBe(3)
  })

  // Last, because it kills a broker.
  it('names the partitions of a finding, and cancels a move to the dead broker', async () => {
    await createTopic('a-b', [
      [1, 2, 3],
      [1, 2, 3],
    ])
    await inSync(cluster.bootstrap, 'a-b')
    await createTopic('stay', [[1]])
    const page = await open('')
    await cluster.broker(3).kill()
    const finding = page.locator('.finding[data-name=broker-down]')
    await finding.getByRole('button', { name: /^and \d+ more$/ }).click()
    await screenshot(page, 'overview')
    await finding.getByRole('link', { name: 'a-b-1' }).click()
    await eventually(() => column(page, 'Partitions', 3)).toEqual(['2 of 3', '2 of 3'])

    await admin.alterPartitionReassignments([{ topic: 'stay', partition: 0, replicas: [3] }])
    await go(page, 'topics/stay/partitions')
    await submit(await openAction(page, 'Cancel the move of stay-0'), 'Cancel the move')
    await eventually(() => replicasOf('stay')).toEqual([[1]])
    await go(page, 'replication')
    await button(page, 'Move a-b-0').waitFor()
    await screenshot(page, 'replication')
  })
})
