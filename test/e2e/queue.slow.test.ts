/** `client.queue()` and queue administration against a Millrace broker. */
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { Client, NOT_BEFORE_HEADER, RejectError, silentLogger } from '../../src/index.ts'
import { BrokerProcess } from '../support/broker-process.ts'
import { openPage } from '../support/browser-page.ts'
import { run } from '../support/child-process.ts'
import { until } from '../support/cluster-processes.ts'
import { chromium, skipUnless } from '../support/programs.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'
import { createQueue, gate, numbered, QUEUE_SETTINGS, queueSuite } from '../client/queue/suite.ts'

let broker
const newClient = () => new Client({ bootstrap: broker.bootstrap, logger: silentLogger })

beforeAll(async () => {
  const settings = {
    ...QUEUE_SETTINGS,
    'offsets.topic.num.partitions': '1',
    'transaction.state.log.num.partitions': '1',
  }
  broker = await BrokerProcess.start({ directory: temporaryDirectory('queues'), settings })
})
afterAll(() => broker?.kill())

function connect() {
  const client = newClient()
  onTestFinished(() => client.close())
  return client
}

describe('as against Kafka', () => queueSuite(newClient))

describe('locks', () => {
  it('aborts the signal of a handler whose lock has expired, and reports the delivery as unconfirmed', async () => {
    const client = connect()
    const jobs = await createQueue(client, ['slow'], { lockDurationMs: 1000 })
    await client
      .admin()
      .alterConfigs([{ type: 'group', name: jobs.name, set: { 'share.renew.acknowledge.enable': false } }])
    let reason
    const worker = jobs.work(async ({ deliveryCount }, { signal }) => {
      if (deliveryCount > 1) return
      await new Promise((resolve) => signal.addEventListener('abort', resolve))
      reason = signal.reason
    })
    await worker.settle(2)
    expect(worker.settled[0]).toBe('slow 1 unconfirmed')
    expect(reason).toMatchObject({
      code: 'INVALID_RECORD_STATE',
      message: expect.stringContaining('expired'),
    })
  })

  it('counts locked and delayed records, and delivers a delayed record once it is due', async () => {
    const client = connect()
    const jobs = await createQueue(client, [], { delays: true })
    const dueMs = Date.now() + 300
    const delayed = (value, time) => ({
      topic: jobs.name,
      value,
      headers: { [NOT_BEFORE_HEADER]: String(time) },
    })
    await client.producer().sendAll([delayed('tomorrow', dueMs + 86_400_000), delayed('soon', dueMs)])
    const [started, finish] = [gate(), gate()]
    jobs.work(({ value }) => (started.open([value, Date.now() >= dueMs]), finish.opened))
    expect(await started.opened).toEqual(['soon', true])
    expect(await jobs.describe()).toMatchObject({ depth: 2, inFlight: 1, delayed: 1 })
    finish.open()
  })
})

describe('dead letters', () => {
  let topicCount = 0

  async function failAll(client, values, { deadLetterTopic = `dead-${++topicCount}`, configs = {} } = {}) {
    await client.admin().createTopics([{ name: deadLetterTopic }], { ifNotExists: true })
    const jobs = await createQueue(client, [], { deadLetterTopic })
    await client.admin().alterConfigs([{ type: 'group', name: jobs.name, set: configs }])
    await client
      .producer()
      .sendAll(
        values.map((value) => ({ topic: jobs.name, key: `k${value}`, value, headers: { trace: value } })),
      )
    const worker = jobs.work(() => Promise.reject(new RejectError('no')))
    await worker.settle(values.length)
    await jobs.emptied()
    await worker.queue.close()
    return { ...jobs, deadLetterTopic }
  }

  async function drain(jobs, count) {
    const seen = []
    const worker = jobs.work(({ key, value, headers }) =>
      seen.push([
        `${key}`,
        value,
        ...headers
          .filter((one) => one.key !== 'millrace-redriven-for')
          .map((one) => `${one.key}=${one.value}`),
      ]),
    )
    await worker.settle(count)
    await jobs.emptied()
    return seen.sort()
  }

  it('redrives each record once with its key and headers, and leaves those of another queue', async () => {
    const client = connect()
    const admin = client.admin()
    const jobs = await failAll(client, numbered(3))
    expect(await jobs.describe()).toMatchObject({ deadLetters: 3, deadLettered: 3 })
    const other = await failAll(client, ['other'], jobs)
    expect(await admin.listDeadLetters(jobs.name, { limit: 1 })).toMatchObject([
      { origin: { topic: jobs.name, offset: 0 }, deliveryCount: 1 },
    ])
    expect(await admin.redriveDeadLetters(jobs.name, { limit: 2 })).toBe(2)
    expect(await admin.redriveDeadLetters(jobs.name)).toBe(1)
    expect(await admin.redriveDeadLetters(jobs.name)).toBe(0)
    expect(await drain(jobs, 3)).toEqual(numbered(3).map((value) => [`k${value}`, value, `trace=${value}`]))
    expect((await jobs.describe()).deadLetters).toBe(0)
    expect(await admin.discardDeadLetters(other.name)).toBe(1)
    expect(await admin.listDeadLetters(other.name)).toEqual([])
  })

  it('keeps dead letters whose redrive fails', async () => {
    const client = connect()
    const admin = client.admin()
    const jobs = await failAll(client, [Array.from({ length: 500 }, (_, at) => at ** 3).join()])
    await admin.alterConfigs([{ type: 'topic', name: jobs.name, set: { 'max.message.bytes': 200 } }])
    await expect(admin.redriveDeadLetters(jobs.name)).rejects.toMatchObject({ code: 'MESSAGE_TOO_LARGE' })
    expect(await admin.listDeadLetters(jobs.name)).toHaveLength(1)
  })

  it('redrives the original record if the dead letter has no copy, and fails if that is gone', async () => {
    const client = connect()
    const admin = client.admin()
    const jobs = await failAll(client, ['a', 'b'], {
      configs: { 'errors.deadletterqueue.copy.record.enable': false },
    })
    await admin.redriveDeadLetters(jobs.name, { limit: 1 })
    expect(await drain(jobs, 1)).toEqual([['ka', 'a', 'trace=a']])
    await admin.deleteRecords([{ topic: jobs.name, partition: 0, before: 2 }])
    await expect(admin.redriveDeadLetters(jobs.name)).rejects.toThrow('the original record is gone')
  })

  it('does not follow headers to a topic that the queue does not read', async () => {
    const client = connect()
    const jobs = await failAll(client, ['a'])
    await client.admin().discardDeadLetters(jobs.name)
    const origin = { group: jobs.name, topic: 'elsewhere', partition: '0', offset: '0' }
    const headers = Object.entries(origin).map(([name, value]) => [`__dlq.errors.${name}`, value])
    await client.producer().send({ topic: jobs.deadLetterTopic, value: 'stray', headers })
    await expect(client.admin().redriveDeadLetters(jobs.name)).rejects.toThrow(
      "no offsets in topic 'elsewhere'",
    )
  })

  it('keeps a record and reports the cause until the dead-letter topic exists', async () => {
    const client = connect()
    const jobs = await createQueue(client, ['kept'])
    await client.admin().createQueue(jobs.name)
    await client.admin().configureQueue(jobs.name, { deadLetterTopic: 'created-late' })

    jobs.work(() => Promise.reject(new RejectError('no')))
    await until('the cause is reported', async () =>
      Boolean((await jobs.describe().catch(() => null))?.partitions[0]?.deadLetterError),
    )
    expect(await jobs.describe()).toMatchObject({ depth: 1, deadLetterPending: 1, deadLetters: null })
    await client.admin().createTopics([{ name: 'created-late' }])
    await jobs.emptied()
    expect(await jobs.describe()).toMatchObject({ deadLetters: 1, partitions: [{ deadLetterError: null }] })
  })
})

it('examples/work-queue.mjs retries one job and dead-letters another', async () => {
  const { code, out, err } = await run(process.execPath, [
    join(import.meta.dirname, '../../examples/work-queue.mjs'),
    broker.bootstrap,
  ])
  expect(code, err).toBe(0)
  expect(out.toString().trim().split('\n').sort()).toEqual([
    'Attempt 1 for busy@example.com: mailbox busy',
    ...[1, 2, 3].map((attempt) => `Attempt ${attempt} for nobody@example.invalid: no such domain`),
    'Gave up on nobody@example.invalid: failed',
    ...['busy', 'sales', 'support'].map((name) => `Sent to ${name}@example.com`),
  ])
})

const browser = chromium()

skipUnless(browser)('a page in Chromium', () => {
  it('works a queue, retries, and redrives a dead letter', async () => {
    const client = connect()
    await client.admin().createTopics([{ name: 'page-dead' }])
    const { name, emptied } = await createQueue(client, ['good', 'flaky', 'bad'], {
      deadLetterTopic: 'page-dead',
    })
    const { report } = await openPage({
      command: browser.command,
      policy: `default-src 'none'; script-src 'self'; connect-src ${broker.webSocketUrl}`,
      script: `import { done } from '/report.js'
        import { Client, RejectError, text } from '/bundle/millrace.js'
        const client = new Client({ bootstrap: '${broker.webSocketUrl}' })
        const settled = []
        const stop = new AbortController()
        const running = client.queue({ group: '${name}', topics: ['${name}'], value: text }).run(
          ({ value, offset, deliveryCount }) => {
            if (value === 'bad' && offset === 2) throw new RejectError('bad')
            if (value === 'flaky' && deliveryCount === 1) throw new Error('flaky')
          },
          {
            concurrency: 2,
            signal: stop.signal,
            onSettled: (outcome, { value }) => settled.push(value + ' ' + outcome) === 5 && stop.abort(),
          },
        )
        while ((await client.admin().redriveDeadLetters('${name}')) === 0) await new Promise((resolve) => setTimeout(resolve, 50))
        await running
        await client.close()
        done(settled.sort())`,
    })
    const value = ['bad accepted', 'bad rejected', 'flaky accepted', 'flaky released', 'good accepted']
    expect(await report).toEqual({ value, violations: [] })
    await emptied()
  })
})
