// Moves the unfinished jobs of a BullMQ queue to the Millrace queue of the same name. It needs the packages bullmq and ioredis.
// Follow "Move the remaining jobs" in docs/applications/from-bullmq.md, and stop BullMQ's producers and workers first.
//
// Arguments: QUEUE [PREFIX]
//
//   REDIS_URL=redis://localhost:6379 node move-from-bullmq.mjs thumbnails
import { Queue } from 'bullmq'
import { Redis } from 'ioredis'
import { Client } from 'millrace'

const [name = 'thumbnails', prefix = 'bull'] = process.argv.slice(2)
const PRIORITY_NAMES = {} // By BullMQ's number, as in { 1: 'high' }.
const priorityOf = (job) => PRIORITY_NAMES[job.priority] ?? 'normal'

const redis = new Redis(process.env.REDIS_URL)
const source = new Queue(name, { connection: redis, prefix, skipMetasUpdate: true })
const client = new Client({ bootstrap: 'localhost:9092' })
const target = client.jobs(name)

function refuse(cause) {
  throw new Error(`Cannot move queue ${prefix}:${name}: ${cause}`)
}
if (!(await redis.exists(source.toKey('id')))) refuse('it does not exist. Check the name and the prefix')
if (await source.getWorkersCount()) refuse('it has workers. Close them')
if (await source.getActiveCount()) refuse('it has active jobs. Let a worker finish them')
if (await source.getJobSchedulersCount()) refuse('it has schedulers. Remove them')

// A repeated run needs the IDs of the last hour. The application may rely on a longer window.
const admin = client.admin()
const { topic } = await admin.createQueue(name)
const [{ configs }] = await admin.describeConfigs([{ type: 'topic', name: topic }])
const windowMs = Number(configs.find((config) => config.name === 'deduplication.window.ms').value)
if (windowMs < 3_600_000) await admin.createQueue(name, { deduplicationWindowMs: 3_600_000 })
if (await source.isPaused()) {
  await target.pause()
  console.log('Paused the Millrace queue, because the BullMQ queue is paused')
}

function backoffOf({ opts: { backoff }, attemptsMade }) {
  const yearMs = 365 * 86_400_000
  const delay = Math.ceil(backoff?.delay ?? 0)
  if (!backoff || backoff.type === 'fixed') return { retryBackoffMs: delay, retryBackoffMaxMs: delay }
  if (backoff.type !== 'exponential') return {}
  return { retryBackoffMs: Math.min(delay * 2 ** attemptsMade, yearMs), retryBackoffMaxMs: yearMs }
}

async function copy(job) {
  const hasChildren = Object.values(await job.getDependenciesCount()).some(Boolean)
  if (job.parentKey || hasChildren) throw new Error('it belongs to a flow')
  // A delayed job's score is its due time, multiplied by 4,096.
  const score = await redis.zscore(source.toKey('delayed'), job.id)
  const value = { kind: job.name, data: job.data }
  return target.add(value, {
    id: `${prefix}:${job.id}:${job.timestamp}`,
    name: job.opts.jobId,
    priority: priorityOf(job),
    notBefore: score === null ? undefined : Math.floor(score / 4096),
    deliveryLimit: Math.min(100, Math.max(1, (job.opts.attempts ?? 1) - job.attemptsMade)),
    ...backoffOf(job),
  })
}

const counts = { moved: 0, duplicates: 0, refused: 0 }
// BullMQ 5 keeps a paused queue's jobs in a separate list.
const paused = (await redis.lrange(source.toKey('paused'), 0, -1)).reverse()
const others = await source.getRanges(['waiting', 'prioritized', 'delayed', 'waiting-children'], 0, -1, true)
for (const id of [...paused, ...others]) {
  const job = await source.getJob(id)
  if (!job) continue
  const added = await copy(job).catch((error) => {
    if (error.retriable) throw error
    console.error(`Cannot move job ${JSON.stringify(id)}: ${error.message}`)
    process.exitCode = 1
    counts.refused++
  })
  if (!added) continue
  await job.remove()
  counts[added.duplicate ? 'duplicates' : 'moved']++
}
console.log(JSON.stringify({ ...counts, failed: await source.getFailedCount() }))
await Promise.all([client.close(), source.close()])
await redis.quit()
