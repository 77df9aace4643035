/** Finding a stuck job, and repairing dead letters, with the command. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { redriveDeadLetters } from '../../../src/client/admin/admin-dead-letters.ts'
import { Admin } from '../../../src/client/admin/admin.ts'
import { RedriveSender } from '../../../src/client/admin/redrive-sender.ts'
import { RejectError } from '../../../src/index.ts'
import { searchNewestDeadLetters, tallyDeadLetters } from '../../../src/inspection/search-dead-letters.ts'
import { until } from '../../support/cluster-processes.ts'
import { useBroker } from '../embedded.ts'

const broker = useBroker()
const { millrace } = broker
const json = async (line) => JSON.parse((await millrace(`${line} -o json`)).out)
const send = (topic, records, options) =>
  broker.client.producer().sendAll(
    records.map((one) => ({ topic, ...one })),
    options,
  )
const numbered = (count, make) => Array.from({ length: count }, (_, index) => make(index))
const countLetters = async (group) => (await broker.client.admin().describeQueues([group]))[0].deadLetters

/** Writes dead letters as a broker would, which is quicker than failing thousands of jobs. */
function addLetters(group, errors, { topic = `${group}-dead-letters`, partition = 0 } = {}) {
  const headersOf = (detail, offset) =>
    Object.entries({ group, topic: group, partition: '0', offset: String(offset), detail }).map(
      ([name, value]) => [`__dlq.errors.${name}`, value],
    )
  return send(
    topic,
    errors.map((error, index) => ({ partition, value: `order ${index}.`, headers: headersOf(error, index) })),
  )
}

/** A worker whose jobs run until the test ends. */
function hold(group, topics, handle = () => undefined) {
  let finish
  const finished = new Promise((resolve) => (finish = resolve))
  const worker = broker.client.queue({ group, topics })
  const running = worker.run(
    async (job, context) => {
      await handle(job, context)
      await finished
    },
    { onError: () => undefined },
  )
  onTestFinished(async () => {
    finish()
    await worker.close()
    await running
  })
}

it('shows a job in full, with its worker or what it waits for', async () => {
  await millrace('queue create stuck -p 1 --order-by-key')
  const value = `${'x'.repeat(3000)}\u001b[2Jend`
  await send('stuck', [{ key: 'a', value }], { id: 'first' })
  await send('stuck', [{ key: 'a', value: 'second' }])
  await send('stuck', [{ value: 'later' }], { notBefore: Date.UTC(2100, 0) })
  expect(await json('queue job stuck stuck:0:0')).toMatchObject({
    state: 'waiting',
    value,
    id: 'first',
    waitsFor: ['a worker: the queue has none'],
  })
  const table = (await millrace('queue job stuck stuck:0:0 -o table')).out
  expect([table.includes('[2Jend'), table.includes('\u001b')]).toEqual([true, false])

  hold('stuck', ['stuck'])
  await until('it runs', async () => (await json('queue job stuck stuck:0:0')).state === 'running')
  const running = await json('queue job stuck stuck:0:0')
  expect(running).toMatchObject({ deliveryCount: 1, deliveryLimit: 10, waitsFor: [] })
  expect(running.worker).toContain(' at ')
  expect(running.acquiredMs).toBeGreaterThanOrEqual(running.timestampMs)
  expect((await json('queue job stuck stuck:0:1')).waitsFor).toEqual([
    'job stuck:0:0, which has the same key and is running',
  ])
  await millrace('queue pause stuck')
  expect((await json('queue job stuck stuck:0:2')).waitsFor).toEqual([
    'its due time',
    'the queue to be resumed',
  ])
  await millrace('queue cancel stuck stuck:0:2')
  expect(await json('queue job stuck stuck:0:2')).toMatchObject({ state: 'ended', value: 'later' })
  for (const missing of ['stuck:0:3', 'stuck:0:99', 'stuck:1:0', 'other:0:0'])
    expect(await millrace(`queue job stuck ${missing}`)).toMatchObject({
      code: 5,
      err: expect.stringContaining(`Cannot find job ${missing}`),
    })
})

it('does not call a job in an open transaction ended', async () => {
  await millrace('queue create pending -p 1')
  await broker.client.producer({ transactionalId: 'pending' }).transaction(async (transaction) => {
    await transaction.send({ topic: 'pending', value: 'uncommitted' })
    expect(await json('queue job pending pending:0:0')).toMatchObject({
      state: 'waiting',
      waitsFor: ['the end of an open transaction in its partition'],
    })
  })
})

it('finds jobs by key, ID, whole value and decoded value, beyond the first step', async () => {
  await millrace('queue create many -p 2')
  await send(
    'many',
    numbered(2500, (index) => ({ partition: index % 2, value: `job-${index}.` })),
  )
  await send('many', [{ partition: 1, key: 'Report:7', value: '' }])
  await send('many', [{ partition: 1, value: '' }], { id: 'mail-9' })
  await send('many', [{ partition: 1, value: `${'x'.repeat(5000)}needle` }])
  const schema = JSON.stringify({ type: 'record', name: 'Order', fields: [{ name: 'order', type: 'int' }] })
  const value = await broker.client.schemas().serde({ subject: 'many-value', type: 'AVRO', schema })
  await broker.client.producer({ value }).send({ topic: 'many', partition: 1, value: { order: 98765 } })
  const find = async (text) => (await json(`queue jobs many --search ${text}`)).map(({ job }) => job)
  expect(await find('job-2499.')).toEqual(['many:1:1249'])
  expect(await find('report:7')).toEqual(['many:1:1250'])
  expect(await find('mail-9')).toEqual(['many:1:1251'])
  expect(await find('NEEDLE')).toEqual(['many:1:1252'])
  expect(await find('98765')).toEqual(['many:1:1253'])
  expect((await millrace('queue jobs many --search job- -n 1000')).err).toContain('--after many:0:999')
  expect((await millrace('queue jobs many --search job- -n 2500')).err).toBe('')
})

it('pages through dead letters, says that there are more, and counts them by error', async () => {
  await broker.client.admin().createTopics([{ name: 'paged-dead-letters', partitions: 2 }])
  await millrace('queue create paged')
  await addLetters(
    'paged',
    numbered(150, (index) => (index % 3 === 0 ? 'bounced\n at line 1' : 'timeout')),
  )
  await addLetters(
    'paged',
    numbered(50, () => 'timeout'),
    { partition: 1 },
  )
  expect((await millrace('queue dead-letters paged')).err).toContain(
    'There are more; continue with --after 0:99',
  )
  const rest = await millrace('queue dead-letters paged --after 0:99 -o json')
  expect([JSON.parse(rest.out).length, JSON.parse(rest.out).at(-1).id, rest.err]).toEqual([100, '1:49', ''])
  expect(await json('queue dead-letters paged --by-error')).toEqual([
    { count: 150, error: 'timeout' },
    { count: 50, error: 'bounced' },
  ])
  expect((await millrace('queue dead-letters paged --by-error -n 1')).err).toContain('in 50 dead letters')
  expect(await json('queue dead-letters paged --search 149.')).toMatchObject([{ id: '0:149' }])
  expect((await millrace('queue jobs paged --state failed')).err).toContain('200 dead letters')
  expect((await millrace('queue discard paged --error bounce')).out).toContain('Discarded 0 dead letters')
  expect((await millrace('queue discard paged --search=')).code).toBe(2)
  expect((await millrace('queue discard paged --error bounced -n 20 --yes')).out).toContain(
    'Discarded 20 dead',
  )
  expect(await countLetters('paged')).toBe(180)
})

it('redrives thousands of dead letters that are not adjacent, and changes nothing beyond the limit', async () => {
  await millrace('queue create mixed -p 1')
  await addLetters(
    'mixed',
    numbered(20_000, (index) => (index % 2 === 0 ? 'even' : index < 10_000 ? 'early' : 'late')),
  )
  const refused = await millrace('queue redrive mixed --error even --yes')
  expect(refused.err).toContain('Redrive or discard the oldest first')
  expect(await json('queue describe mixed')).toMatchObject([{ depth: 0, deadLetters: 20_000 }])

  expect((await millrace('queue redrive mixed --error late --yes')).out).toContain(
    'Redrove 5,000 dead letters',
  )
  expect(await json('queue describe mixed')).toMatchObject([{ depth: 5000, deadLetters: 15_000 }])
  expect((await millrace('queue discard mixed --error even --yes')).out).toContain(
    'Discarded 10,000 dead letters',
  )
  expect(await json('queue dead-letters mixed --by-error')).toEqual([{ count: 5000, error: 'early' }])
}, 60_000)

it.each([{ text: '' }, { text: 'order' }])(
  'leaves dead letters that arrive after the count of %o',
  async (filter) => {
    const group = `late-${filter.text}`
    await broker.client.admin().createTopics([{ name: `${group}-dead-letters`, partitions: 2 }])
    await millrace(`queue create ${group}`)
    await addLetters(group, ['a', 'b'], { partition: 1 })
    let tally
    for await (tally of tallyDeadLetters(broker.client, group, { ...filter, limit: Infinity }));
    for (const partition of [0, 1]) await addLetters(group, ['new'], { partition })
    expect([tally.count, await broker.client.admin().redriveDeadLetters(group, tally.selection)]).toEqual([
      2, 2,
    ])
    expect(await json(`queue dead-letters ${group} --by-error`)).toEqual([{ count: 2, error: 'new' }])
  },
)

it('notes dead letters, jobs without a worker and an unread topic in health, and stays healthy', async () => {
  await millrace('queue create noted')
  await millrace('queue create noted --topic noted-extra')
  await send('noted', [{ value: 'bad' }])
  await send('noted-extra', [{ value: 'unread' }])
  expect((await millrace('cluster health')).err).toContain('Queue noted has no worker, and 2 jobs unfinished')
  hold('noted', ['noted'], () => Promise.reject(new RejectError('no')))
  await until('it is dead-lettered', async () => (await countLetters('noted')) === 1)
  const { code, err } = await millrace('cluster health')
  expect(code).toBe(0)
  expect(err).toContain('Queue noted has 1 dead letter')
  expect(err).toContain('No worker of queue noted reads topic noted-extra, which has 1 job unfinished')
  expect(err).not.toMatch(/Queue noted has no worker|reads topic noted,/)
})

it('creates a queue with priorities and outcomes, and shows the name, priority and result of a job', async () => {
  await millrace('queue create ranked -p 1 --priorities urgent,normal --outcomes --retry-jitter 20')
  expect((await json('queue describe ranked'))[0].settings).toMatchObject({
    priorities: ['urgent', 'normal'],
    outcomes: true,
    retryJitterPercent: 20,
  })
  expect((await millrace('queue describe ranked -o table')).out).toMatch(/Priorities +urgent, normal/)
  const jobs = broker.client.jobs('ranked')
  const job = await jobs.add({ to: 'bob' }, { name: 'report:7', priority: 'urgent' })
  expect(await json('queue jobs ranked --search report:7')).toMatchObject([{ priority: 'urgent' }])
  const stop = new AbortController()
  const running = jobs.run(() => 42, { signal: stop.signal })
  await job.result()
  stop.abort()
  await running
  expect(await json('queue job ranked ranked-priority-urgent:0:0')).toMatchObject({
    state: 'ended',
    name: 'report:7',
    priority: 'urgent',
    outcome: 'completed',
    result: 42,
  })
  expect((await millrace('queue configure ranked --priorities urgent,normal,low')).err).toBe('')
  expect((await millrace('topic list')).out).toContain('ranked-priority-low')
  expect((await millrace('queue configure ranked --priorities urgent')).err).toContain(
    'one of which is normal',
  )

  const file =
    'queues:\n  - name: ranked\n    priorities: [urgent, normal, low, last]\n    outcomes: true\n    retryJitterPercent: 20\n'
  expect((await millrace('apply -f -', file)).out).toContain('ranked-priority-last')
  expect((await json('queue describe ranked'))[0].partitions).toHaveLength(4)
  expect((await millrace('apply -f -', file)).out).not.toContain('ranked')
  expect((await millrace('queue delete ranked --yes')).err).toMatch(/ranked-priority-low.*ranked-outcomes/)
})

it('sets the limit for each key with options and with apply', async () => {
  const limit = async () => (await json('queue describe tenants'))[0].settings.keyConcurrency
  await millrace('queue create tenants -p 1 --key-concurrency 3')
  expect((await millrace('queue describe tenants -o table')).out).toMatch(/Key concurrency +3/)
  expect((await millrace('queue configure tenants --order-by-key')).err).toContain('together with orderByKey')
  await millrace('apply -f -', 'queues:\n  - name: tenants\n    keyConcurrency: 5\n')
  expect(await limit()).toBe(5)
  await millrace('queue configure tenants --no-key-concurrency')
  expect(await limit()).toBe(0)
})

it('selects each error by the text that --by-error prints', async () => {
  await millrace('queue create shown -p 1')
  await addLetters('shown', ['\u001b[31mred\u001b[0m', 'padded \n at line 1', 'a\tb'])
  const lines = (await millrace('queue dead-letters shown --by-error')).out.trimEnd().split('\n')
  const errors = lines.map((line) => line.split('\t')[1].trim())
  expect(errors).toEqual(['\\u001b[31mred\\u001b[0m', 'padded', 'a\\tb'])
  for (const error of errors)
    expect((await millrace(`queue discard shown --error ${error} --yes`)).out).toContain(
      'Discarded 1 dead letter',
    )
})

it('finds a text that JSON has escaped', async () => {
  await millrace('queue create escaped -p 1')
  await send('escaped', [{ value: String.raw`{"name":"M\u00fcller","path":"a\/b"}` }])
  for (const text of ['müller', 'a/b', 'u00fc'])
    expect(await json(`queue jobs escaped --search ${text}`)).toHaveLength(1)
})

it.each([
  ['chosen', { only: [0, 3].map((offset) => ({ partition: 0, offset })) }, ['0:2', '0:5']],
  ['oldest', { limit: 1 }, ['0:2', '0:3', '0:5']],
])('lets another call wait for a redrive of the %s dead letters', async (name, options, left) => {
  const group = `during-${name}`
  await millrace(`queue create ${group} -p 1`)
  await addLetters(group, [...'abcabc'])
  const { send: original } = RedriveSender.prototype
  let discarding
  const spy = vi.spyOn(RedriveSender.prototype, 'send').mockImplementationOnce(async function (...all) {
    const refusal = broker.client.admin().discardDeadLetters(group, { timeoutMs: 1000 })
    await expect(refusal).rejects.toThrow('another redrive or discard is still running')
    discarding = millrace(`queue discard ${group} --error b --yes`)
    return original.apply(this, all)
  })
  onTestFinished(() => spy.mockRestore())
  await redriveDeadLetters(Admin.requestsOf(broker.client.admin()), group, options)
  await discarding
  expect((await json(`queue dead-letters ${group}`)).map(({ id }) => id)).toEqual(left)
})

it('finds, cancels and redrives jobs by their exact names, at any priority', async () => {
  const jobs = broker.client.jobs('named', {
    priorities: ['urgent', 'normal'],
    outcomes: true,
    partitions: 3,
  })
  onTestFinished(() => jobs.close())
  const stop = new AbortController()
  const done = await jobs.add({ id: 1 }, { name: 'order:1\u001b[2J', priority: 'urgent' })
  for (const name of ['order:71', 'order:710', 'order:711']) await jobs.add({}, { name })
  const running = jobs.run(
    ({ offset, topic }) => (topic === 'named' ? Promise.reject(new RejectError(`${offset}`)) : 'invoiced'),
    {
      signal: stop.signal,
      onError: () => undefined,
    },
  )
  await done.result()
  await until('three have failed', async () => (await countLetters('named')) === 3)
  stop.abort()
  await running
  const show = 'queue job named --name order:1\u001b[2J'
  expect(await json(show)).toMatchObject({ priority: 'urgent', outcome: 'completed', result: 'invoiced' })
  expect((await millrace(`${show} -o table`)).out).not.toContain('\u001b[2J')
  await broker.client.admin().deleteRecords([{ topic: done.topic, partition: done.partition, before: 1 }])
  expect(await json(show)).toMatchObject({ outcome: 'completed', value: null })
  expect((await millrace('queue describe named -o table')).out).toMatch(
    /COMPLETED +FAILED ATTEMPTS.*\n +1 +3 /,
  )

  expect((await millrace('queue redrive named --name order:71')).out).toContain('Redrove 1 dead letter ')
  expect((await millrace('queue discard named --name order:710')).out).toContain('Discarded 1 dead letter ')
  expect(await json('queue dead-letters named')).toMatchObject([{ name: 'order:711' }])
  expect(await json('queue job named --name order:71')).toMatchObject({ state: 'waiting' })
  expect((await millrace('queue cancel named --name order:7')).err).toContain(
    'is finished, or does not exist',
  )
  expect((await millrace('queue cancel named --name order:71')).out).toContain('Cancelled 1 job ')
  expect(await json('queue job named --name order:71')).toMatchObject({ outcome: 'cancelled' })
  expect((await millrace('queue job named --name order:7')).err).toContain('no unfinished job and no outcome')
  expect((await millrace('queue job named')).err).toContain('expected either its position or --name')
})

it("shows the stack trace in a job's dead letter as text", async () => {
  await broker.client.admin().createQueue('traced', { partitions: 1, deliveryLimit: 1 })
  await send('traced', [{ value: 'a' }, { value: 'b' }])
  hold('traced', ['traced'], ({ offset }) => {
    throw Object.assign(new TypeError('no address'), { stack: `    at label${offset} (\u001b[2J.js:1:1)` })
  })
  await until('both have failed', async () => (await countLetters('traced')) === 2)
  expect(await json('queue job traced traced:0:0')).toMatchObject({
    deadLetter: { id: '0:0', error: 'TypeError: no address' },
    stack: 'TypeError\n    at label0 (\u001b[2J.js:1:1)',
  })
  expect((await millrace('queue job traced traced:0:1 -o table')).out).toContain(
    'Dead letter 0:1: TypeError: no address\nTypeError\n    at label1 (\\u001b[2J.js:1:1)',
  )
  expect((await millrace('queue job traced traced:0:1 -o plain')).out).toMatch(/^stack\t.*label1/m)
})

it('pages through the dead letters of several partitions from the newest, past those of another queue', async () => {
  const topic = 'newest-letters'
  await broker.client.admin().createTopics([{ name: topic, partitions: 2 }])
  await broker.client.admin().createQueue('newest', { deadLetterTopic: topic })
  await addLetters('newest', numbered(150, String), { topic })
  await addLetters('other', numbered(300, String), { topic })
  await addLetters('newest', numbered(30, String), { topic, partition: 1 })
  const seen = []
  for (let found; found?.next !== null; seen.push(...found.rows))
    for await (found of searchNewestDeadLetters(
      broker.client,
      { groupId: 'newest', topic },
      { text: '', limit: 70 },
      seen,
    ));
  const offsetsOf = (partition) => seen.flatMap((one) => (one.partition === partition ? one.offset : []))
  expect([offsetsOf(0), offsetsOf(1)]).toEqual(
    [150, 30].map((count) => numbered(count, (index) => count - 1 - index)),
  )
  expect(seen.map(({ timestamp }) => timestamp)).toEqual(
    seen.map(({ timestamp }) => timestamp).sort((a, b) => b - a),
  )
})

it("shows a job's own delivery limit, also above the queue's", async () => {
  await using jobs = broker.client.jobs('limited', { partitions: 1, deliveryLimit: 5 })
  for (const deliveryLimit of [2, 9]) await jobs.add(1, { deliveryLimit })
  expect(await json('queue job limited limited:0:0')).toMatchObject({ deliveryLimit: 2 })
  expect(await json('queue job limited limited:0:1')).toMatchObject({ deliveryLimit: 9 })
})

it('shows a named job whose record is deleted, without a warning', async () => {
  await using jobs = broker.client.jobs('trimmed', { partitions: 1, outcomes: true })
  const job = await jobs.add(1, { name: 'gone' })
  void jobs.run(() => 'done')
  await job.result()
  await broker.client.admin().deleteRecords([{ topic: 'trimmed', partition: 0, before: 1 }])
  const { out, err } = await millrace('queue job trimmed --name gone -o json')
  expect([JSON.parse(out).state, err]).toEqual(['ended', ''])
})
