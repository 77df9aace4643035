/**
 * Checks test/support/job-workload.mjs against its model on three brokers, while brokers and workers are killed and paused. `ROUNDS`
 * sets the number of rounds, and `CANDIDATE` selects another build.
 */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import { Prng } from '../../src/env/sim/prng.ts'
import * as ownPackage from '../../src/index.ts'
import { CANDIDATE, fromCandidate } from '../support/candidate.ts'
import { LineProcess } from '../support/child-process.ts'
import { ClusterProcesses, SESSION_MS, until } from '../support/cluster-processes.ts'
import { inSync } from '../support/every-broker.ts'
import { findViolations } from '../support/job-model.ts'
import {
  BROKER_SETTINGS,
  Callers,
  CLIENT_OPTIONS,
  deliveriesOf,
  LOCK_MS,
  QUEUE,
  TOPICS,
} from '../support/job-workload.mjs'
import { seedFromEnv } from '../support/seed.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const ROUNDS = Number(process.env['ROUNDS'] ?? 1)
const WAIT_MS = 120_000
const millrace = fromCandidate('index') ?? ownPackage

/** `process.hrtime` is one clock for all processes. */
const nowMs = () => Number(process.hrtime.bigint() / 1000n) / 1000
const urlOf = (...path) => JSON.stringify(pathToFileURL(join(...path)).href)

/** Its standard output is synchronous, so a kill loses no note of something that has taken effect. */
const WORKER_PROGRAM = `
import { setTimeout as sleep } from 'node:timers/promises'
import * as millrace from ${urlOf(CANDIDATE, 'src/index.js')}
import { Prng } from ${urlOf(CANDIDATE, 'src/env/sim/prng.js')}
import { CLIENT_OPTIONS, work } from ${urlOf(import.meta.dirname, '../support/job-workload.mjs')}
const [bootstrap, seed, name] = process.argv.slice(1)
const client = new millrace.Client({ ...CLIENT_OPTIONS, bootstrap, logger: millrace.silentLogger })
const world = { millrace, random: new Prng(seed, name), nowMs: ${nowMs}, sleep }
await work(world, client.jobs('q'), name, (note) => console.log(JSON.stringify(note)))`

it(
  'add, cancel, get and result follow their model through kills and pauses',
  { timeout: (5 + ROUNDS) * WAIT_MS },
  async () => {
    const seed = seedFromEnv('job history')
    const random = new Prng(seed, 'faults')
    const cluster = await ClusterProcesses.forTest({
      directory: temporaryDirectory('job-history'),
      main: join(CANDIDATE, 'cli/main.js'),
      settings: BROKER_SETTINGS,
    })
    const { bootstrap } = cluster
    const connect = (options) => {
      const client = new millrace.Client({ ...options, bootstrap, logger: millrace.silentLogger })
      onTestFinished(() => client.close())
      return client
    }
    const operator = connect({ requestTimeoutMs: WAIT_MS })
    const admin = operator.admin()
    await admin.createQueue('q', { ...QUEUE, retryBackoffMs: 200 })

    const processes = []
    function startWorker() {
      const args = [bootstrap.join(','), `${seed}`, `worker${processes.length}`]
      processes.push(
        new LineProcess(process.execPath, ['--input-type=module', '--eval', WORKER_PROGRAM, ...args]),
      )
      return processes.at(-1)
    }
    const killWorkers = () => Promise.all(processes.map((each) => each.kill('SIGKILL')))
    onTestFinished(killWorkers)
    const workers = [startWorker(), startWorker(), startWorker()]
    const callers = new Callers({
      millrace,
      random: new Prng(seed, 'callers'),
      nowMs,
      wallMs: Date.now,
      sleep,
    })
    onTestFinished(() => void callers.stop())
    const handles = Array.from({ length: 3 }, () =>
      connect(CLIENT_OPTIONS).jobs('q', { nameScope: 'priority' }),
    )
    for (const jobs of handles) void callers.use(jobs)

    /** Resolves with the index of the next worker that starts a job. */
    async function nextBusy() {
      const counts = workers.map(({ outLines }) => outLines.length)
      const find = () =>
        workers.findIndex(
          ({ outLines }, index) => outLines.length > counts[index] && outLines.at(-1).includes('startMs'),
        )
      await until('a worker starts a job', () => find() >= 0, WAIT_MS)
      return find()
    }

    async function failWorker(kind) {
      const index = await nextBusy()
      if (kind === 'kill') {
        await workers[index].kill('SIGKILL')
        workers[index] = startWorker()
        return
      }
      process.kill(workers[index].pid, 'SIGSTOP')
      const stallMs = random.between(1.5 * LOCK_MS, 2 * LOCK_MS)
      for (const delivery of deliveriesIn([workers[index]]))
        if (delivery.endMs === undefined) callers.overtake(handles[1], delivery, stallMs)
      await sleep(stallMs)
      process.kill(workers[index].pid, 'SIGCONT')
    }

    async function failLeader(kind, topic) {
      await inSync(bootstrap, topic, WAIT_MS)
      const [{ partitions }] = await admin.describeTopics([topic])
      const broker = cluster.broker(partitions[0].leader ?? 1)
      await callers.startCancels(handles[0])
      await broker[kind]()
      await sleep(random.between(SESSION_MS, 3 * SESSION_MS))
      await (kind === 'kill' ? broker.restart() : broker.resume())
    }

    await nextBusy()
    for (let round = 0; round < ROUNDS; round++) {
      const topic = random.pick([...Object.values(TOPICS), '__consumer_offsets'])
      await Promise.all([failWorker('pause'), failLeader('kill', 'q-outcomes')])
      await Promise.all([failWorker('kill'), failLeader('kill', topic)])
      await Promise.all([failWorker('pause'), failLeader('pause', random.pick([topic, 'q-outcomes']))])
    }
    await callers.stop()
    const isEmpty = () =>
      admin.describeQueues(['q']).then(
        ([{ depth }]) => depth === 0,
        () => false,
      )
    await until('the queue is empty', isEmpty, WAIT_MS)
    callers.followAll()
    // The model reports the calls that still wait.
    await until('all results have arrived', () => !callers.isWaiting, WAIT_MS).catch(() => undefined)
    await callers.getAll(operator.jobs('q', { nameScope: 'priority' }))
    await callers.readTopics(operator)
    await killWorkers()

    const history = { ...callers.history, deliveries: deliveriesIn(processes) }
    expect(findViolations(history).slice(0, 3).join('\n')).toBe('')
    expect(processes.flatMap(({ errLines }) => errLines)).toEqual([])
    for (const name of ['jobs', 'deliveries', 'cancels', 'gets', 'results'])
      expect(history[name].length, name).toBeGreaterThan(0)
  },
)

function deliveriesIn(processes) {
  // A kill can truncate the last line.
  const lines = processes.flatMap(({ outLines }) => outLines).filter((line) => line.endsWith('}'))
  return deliveriesOf(lines.map((line) => JSON.parse(line)))
}
