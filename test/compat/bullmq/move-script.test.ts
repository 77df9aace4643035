/** The example that moves jobs for from-bullmq.md, on real BullMQ queues. */
import { randomBytes } from 'node:crypto'
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { FlowProducer, Queue, Worker } from 'bullmq'
import { expect, it, onTestFinished } from 'vitest'
import { run } from '../../support/child-process.ts'
import { REPOSITORY } from '../../support/repository.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { startServers } from './servers.ts'

const HOUR_MS = 3_600_000
const WAIT = { timeout: 120_000 }
const NONE = { moved: 0, duplicates: 0, refused: 0, failed: 0 }
const { redis, redisUrl, client, bootstrap } = await startServers()
const script = readFileSync(join(REPOSITORY, 'examples/move-from-bullmq.mjs'), 'utf8').replace(
  'localhost:9092',
  bootstrap,
)
const directory = temporaryDirectory('move')
mkdirSync(join(directory, 'node_modules'))
symlinkSync(REPOSITORY, join(directory, 'node_modules/millrace'))
for (const name of ['bullmq', 'ioredis'])
  symlinkSync(join(REPOSITORY, 'test/compat/node_modules', name), join(directory, 'node_modules', name))

/** Runs the script, with one piece of its text replaced. */
async function move(args: string[], [from, to] = ['', '']) {
  expect(script).toContain(from)
  writeFileSync(`${directory}/move.mjs`, script.replace(from, to))
  const { code, out, err } = await run(process.execPath, [`${directory}/move.mjs`, ...args], {
    env: { REDIS_URL: redisUrl },
  })
  const counts: unknown = JSON.parse(/^{.*/m.exec(String(out))?.[0] ?? 'null')
  return { code, counts, out: String(out), err }
}

function closing<T extends { close(): Promise<void> }>(part: T): T {
  onTestFinished(() => part.close())
  return part
}

const open = (name: string, prefix = 'bull') => closing(new Queue(name, { connection: redis, prefix }))

/** Takes the next job as a worker does, and leaves it active. */
async function acquire(name: string, use: (job) => Promise<unknown>) {
  const worker = new Worker(name, null, { connection: redis, lockDuration: HOUR_MS })
  await use(await worker.getNextJob('token'))
  await worker.close(true)
  await expect.poll(() => open(name).getWorkersCount(), WAIT).toBe(0)
}

const failNext = (name: string) => acquire(name, (job) => job.moveToFailed(new Error('down'), 'token', false))

it("carries each job's kind, ID, priority, due time, attempts and backoff, and leaves failed jobs", async () => {
  const source = open('untidy')
  await source.add('failed', {})
  await failNext('untidy')
  const beforeMs = Date.now()
  await source.add('retried', {}, { attempts: 5, backoff: { type: 'exponential', delay: HOUR_MS } })
  await failNext('untidy')
  const afterMs = Date.now()
  await source.add('plain', { text: 'é\n"' })
  await source.add('named', 7, { jobId: 'user-7', attempts: 3, backoff: 5000 })
  await source.add('custom', [], { attempts: 2, backoff: { type: 'own' } })
  await source.add('slow', {}, { priority: 9 })
  await source.add('urgent', {}, { priority: 1 })
  const later = await source.add('later', {}, { delay: 2 * HOUR_MS })
  const target = closing(client.jobs('untidy', { partitions: 1, priorities: ['high', 'normal'] }))
  await target.configure()

  const result = await move(['untidy'], ['PRIORITY_NAMES = {}', "PRIORITY_NAMES = { 1: 'high' }"])
  expect(result).toMatchObject({ code: 0, counts: { ...NONE, moved: 7, failed: 1 } })
  expect([await source.count(), await source.getFailedCount()]).toEqual([0, 1])
  const jobs = await target.list()
  expect(jobs).toMatchObject([
    { value: { kind: 'plain', data: { text: 'é\n"' } }, name: null },
    { value: { kind: 'named', data: 7 }, name: 'user-7' },
    { value: { kind: 'custom', data: [] } },
    { value: { kind: 'slow' }, priority: 'normal' },
    { value: { kind: 'retried' }, state: 'delayed' },
    { value: { kind: 'later' }, dueMs: later.timestamp + 2 * HOUR_MS },
    { value: { kind: 'urgent' }, priority: 'high' },
  ])
  expect(jobs[4].dueMs).toBeGreaterThanOrEqual(beforeMs + HOUR_MS)
  expect(jobs[4].dueMs).toBeLessThanOrEqual(afterMs + HOUR_MS)
  const attempts = {}
  for await (const { value, headers } of client.consumer({
    topics: ['untidy'],
    from: 'beginning',
    untilEnd: true,
  }))
    attempts[JSON.parse(String(value)).kind] = headers
      .filter(({ key }) => /^millrace-job-(delivery|backoff)/.test(key))
      .map((header) => Number(String(header.value)))
  expect(attempts).toMatchObject({
    plain: [1, 0, 0],
    named: [3, 5000, 5000],
    custom: [2],
    retried: [4, 2 * HOUR_MS, 365 * 24 * HOUR_MS],
  })
  expect(await move(['untidy'])).toMatchObject({ code: 0, counts: { ...NONE, failed: 1 } })
})

it('writes no job twice after a kill between storing and removing it', async () => {
  const source = open('killed')
  await source.addBulk(Array.from({ length: 150 }, (_, index) => ({ name: 'job', data: index })))
  const target = closing(client.jobs('killed', { partitions: 1 }))
  await target.configure()
  const kill = "if (counts.moved === 20) process.kill(process.pid, 'SIGKILL'); await job.remove()"
  expect(await move(['killed'], ['await job.remove()', kill])).toMatchObject({ code: null, counts: null })
  expect(await move(['killed'])).toMatchObject({ code: 0, counts: { ...NONE, moved: 129, duplicates: 1 } })
  expect((await target.list({ limit: 200 })).map(({ value }) => value.data)).toEqual([...Array(150).keys()])
  const [{ configs }] = await client.admin().describeConfigs([{ type: 'topic', name: 'killed' }])
  expect(configs.find(({ name }) => name === 'deduplication.window.ms').value).toBe(String(HOUR_MS))
})

it.each(['daily', 'other-topic'])('keeps a longer ID window of the topic %s', async (topic) => {
  const name = topic === 'daily' ? topic : 'renamed'
  await open(name).add('job', {})
  await client.admin().createQueue(name, { topic, deduplicationWindowMs: 24 * HOUR_MS })
  expect(await move([name])).toMatchObject({ code: 0, counts: { ...NONE, moved: 1 } })
  const [{ configs }] = await client.admin().describeConfigs([{ type: 'topic', name: topic }])
  expect(configs.find(({ name }) => name === 'deduplication.window.ms').value).toBe(String(24 * HOUR_MS))
})

it('counts a job whose name is taken at another priority as a duplicate', async () => {
  await open('taken').add('old', {}, { jobId: 'user-7' })
  const target = closing(client.jobs('taken', { priorities: ['high', 'normal'] }))
  await target.add({ kind: 'new' }, { name: 'user-7', priority: 'high' })
  expect(await move(['taken'])).toMatchObject({ code: 0, counts: { ...NONE, duplicates: 1 } })
  expect(await target.list()).toMatchObject([{ value: { kind: 'new' } }])
})

it('refuses a wrong prefix, and honours the right one', async () => {
  await open('prefixed', '{shop}').add('job', {})
  expect(await move(['prefixed'])).toMatchObject({
    code: 1,
    err: expect.stringContaining('Check the name and the prefix'),
  })
  expect(await redis.keys('bull:prefixed:*')).toEqual([])
  expect(await move(['prefixed', '{shop}'])).toMatchObject({ code: 0, counts: { ...NONE, moved: 1 } })
})

it.each([5, 6])('keeps a queue paused that BullMQ %i has paused', async (version) => {
  const name = `paused-${version}`
  const source = open(name)
  for (const kind of ['first', 'second']) await source.add(kind, {})
  await source.pause()
  if (version === 5) await redis.rename(source.toKey('wait'), source.toKey('paused'))
  const target = closing(client.jobs(name, { partitions: 1 }))
  await target.configure()
  expect(await move([name])).toMatchObject({
    code: 0,
    counts: { ...NONE, moved: 2 },
    out: expect.stringContaining('Paused'),
  })
  expect((await target.list()).map(({ value }) => value.kind)).toEqual(['first', 'second'])
  expect((await client.admin().describeQueues([name]))[0].settings.paused).toBe(true)
  expect(await move([name])).toMatchObject({ code: 0, counts: NONE })
})

it('leaves flows and jobs beyond a limit in BullMQ, and moves the jobs behind them', async () => {
  const source = open('mixed')
  const flows = closing(new FlowProducer({ connection: redis }))
  const addFlow = (name: string, childQueue: string) =>
    flows.add({ name, queueName: 'mixed', children: [{ name: 'child', queueName: childQueue }] })
  const { job: parent } = await addFlow('parent', 'mixed')
  await addFlow('released', 'children')
  await acquire('children', (job) => job.moveToCompleted('needed by the parent', 'token', false))
  await source.add('huge', randomBytes(2 << 20).toString('base64'))
  await source.add('long ID', {}, { jobId: 'x'.repeat(300) })
  await source.add('plain', {})
  const result = await move(['mixed'])
  expect(result, result.err).toMatchObject({ code: 1, counts: { ...NONE, moved: 1, refused: 5 } })
  expect(result.err.match(/belongs to a flow/g)).toHaveLength(3)
  expect([await source.count(), await parent.getState()]).toEqual([5, 'waiting-children'])
})

it('moves nothing from a queue with a worker, an active job or a scheduler', async () => {
  const source = open('busy')
  async function expectRefusal(cause: string) {
    expect(await move(['busy'])).toMatchObject({
      code: 1,
      counts: null,
      err: expect.stringContaining(`bull:busy: it has ${cause}`),
    })
    expect((await client.admin().listTopics()).map(({ name }) => name)).not.toContain('busy')
  }
  await source.add('later', {}, { delay: HOUR_MS })
  const worker = closing(new Worker('busy', () => Promise.resolve(), { connection: redis }))
  await expect.poll(() => source.getWorkersCount(), WAIT).toBe(1)
  await expectRefusal('workers')
  await worker.close()

  let active
  await source.add('stalled', {})
  await acquire('busy', (job) => Promise.resolve((active = job.id)))
  await expectRefusal('active jobs')
  await (await source.getJob(active)).moveToWait('token')

  await source.upsertJobScheduler('yearly', { pattern: '0 0 1 1 *' })
  await expectRefusal('schedulers')
  await source.removeJobScheduler('yearly')
  expect(await move(['busy'])).toMatchObject({ code: 0, counts: { ...NONE, moved: 2 } })
})
