/**
 * Callers that use each name at all priorities, and the checks of their history: J15 and J16 in docs/development/jobs-design.md.
 *
 * Two adds at one moment may both succeed, so the calls of a name follow each other, although from any process. A call that failed
 * may take effect later, so it is the last of its name.
 */
import { Callers, TOPICS } from '../../support/job-workload.mjs'
import { earliest } from '../../support/job-model.ts'
import { lockChecks } from './named-history.ts'

const LINE_COUNT = 4
const UNFINISHED = ['waiting', 'delayed', 'running']
/** A leader can change until this long after a fault has ended, in ms. */
const SETTLING_MS = 5000

export class QueueNameCallers extends Callers {
  /** The calls of each name, in their order. */
  #calls = (this.history.calls = new Map())
  #world
  #handles = []
  #lines = []
  #isStopped = false

  constructor(world) {
    super(world)
    this.#world = world
  }

  /** The first handle was set up while the queue had one priority, so it can add only to that one. */
  use(jobs) {
    const priorities = this.#handles.length === 0 ? ['normal'] : Object.keys(TOPICS)
    this.#handles.push({ jobs, priorities })
    for (let count = 0; count < LINE_COUNT; count++) this.#lines.push(this.#runLine())
  }

  // These would overlap the calls of a name.
  overtake() {}
  async startCancels() {}
  async getAll() {}

  async stop() {
    this.#isStopped = true
    await Promise.all(this.#lines)
  }

  async #runLine() {
    const { random, wallMs } = this.#world
    let [name, dueMs] = [null, 0]
    await this.#world.sleep(random.between(1, 300))
    while (!this.#isStopped) {
      if (name === null) this.#calls.set((name = `n${this.#calls.size}`), [])
      const { jobs, priorities } = random.pick(this.#handles)
      const kind = random.pick(['keep', 'keep', 'replace', 'replace', 'replace', 'replace', 'cancel', 'get'])
      const call = { kind, startMs: this.#world.nowMs() }
      this.#calls.get(name).push(call)
      try {
        if (kind === 'cancel') call.answer = await jobs.cancel(name)
        else if (kind === 'get') call.answer = await jobs.get(name)
        else {
          dueMs = random.chance(0.5) ? Math.floor(wallMs()) + random.between(100, 600) : 0
          const options = {
            name,
            ifExists: kind,
            priority: random.pick(priorities),
            notBefore: dueMs || undefined,
          }
          call.value = this.history.adds.push(call)
          const { topic, offset, duplicate } = await jobs.add(call.value, options)
          call.answer = { topic, offset, duplicate }
        }
      } catch (error) {
        call.error = `${error.code}: ${error.message}`
        if (error.code !== 'INVALID_RECORD_STATE') name = null
      }
      call.endMs = this.#world.nowMs()
      if (call.value === undefined) this.history[`${kind}s`].push(call)
      // Often call just before the job is due, so that it would start in the middle of a replacement.
      await this.#world.sleep(
        Math.max(dueMs - wallMs() - random.between(0, 15), random.pick([0, 0, 50, 400])),
      )
    }
  }
}

export function findQueueNameViolations(history): string[] {
  const violations = []
  const [checkLocks] = lockChecks(history)
  const brokerFaults = history.faults.filter(({ host }) => !host.startsWith('worker'))
  for (const [name, calls] of history.calls) {
    const report = (invariant, text, ...facts) =>
      violations.push(`${invariant}: ${text}: ${name}: ${JSON.stringify(facts)}`)
    const jobs = describeJobs(name, calls, history)
    // Allowed: a new leader does not know the hold of a job that no fetch had reached. That job may start, and is then not replaced.
    const isUnheld = ({ deliveries, topic }, index) => {
      const next = jobs[index + 1]
      if (next?.add.kind !== 'replace' || next.topic === topic) return false
      const { startMs, endMs } = next.add
      const isLockedMeanwhile = history.locks.some(
        (lock) =>
          lock.topic === topic &&
          lock.offset === deliveries[0]?.offset &&
          startMs <= lock.atMs &&
          lock.atMs <= endMs,
      )
      // A failover takes far longer than an undisturbed add.
      const hasFailedOver =
        endMs - startMs > 200 &&
        brokerFaults.some((fault) => fault.startMs <= endMs && startMs <= fault.endMs + SETTLING_MS)
      return isLockedMeanwhile && hasFailedOver
    }
    const checked = jobs.filter((job, index) => job.add.answer !== undefined && !isUnheld(job, index))
    checkLocks(checked, null, (invariant, ...rest) => report(invariant === 'J9' ? 'J15' : 'J16', ...rest))
    for (const job of jobs) {
      const hasReturned = job.deliveries.some(({ verdict }) => verdict === 'complete')
      if (!hasReturned && !history.deadLetters.includes(job.value) && !job.mayBeSuperseded)
        report('J8', 'a job has not run to its end', job)
    }
    for (const call of calls) {
      if (call.answer === undefined) continue
      const newest = checked.findLast(({ add }) => add.endMs <= call.startMs && add !== call)
      if (call.kind === 'get' && newest?.lastLockMs > call.endMs && newest.goneMs > call.endMs) {
        const { state, topic, offset } = call.answer ?? {}
        if (!UNFINISHED.includes(state) || topic !== newest.topic || offset !== newest.offset)
          report('J15', 'get() has missed the unfinished job', call, newest)
      }
      if (call.kind === 'replace' && !jobs.some(({ add }) => add === call))
        report('J8', 'an acknowledged job is not in the log', call)
    }
  }
  return violations
}

/** The stored jobs of one name, in the order of their adds. */
function describeJobs(name, calls, { jobs: records, deliveries, locks }) {
  const recordOf = ({ value }) => records.find((each) => each.name === name && each.value === value)
  return calls.filter(recordOf).map((add) => {
    const record = recordOf(add)
    const isOwn = ({ topic, offset }) => topic === record.topic && offset === record.offset
    const later = calls.slice(calls.indexOf(add) + 1)
    // A call that stores a job, and a `cancel` that returns, leave no earlier job with the name.
    const freeing = later.filter(
      (call) => call.answer !== undefined && (call.kind === 'cancel' || recordOf(call)),
    )
    const own = deliveries.filter(isOwn)
    const lockTimes = own.map(({ deliveryCount }) =>
      earliest(
        locks.filter((lock) => isOwn(lock) && lock.deliveryCount === deliveryCount).map(({ atMs }) => atMs),
      ),
    )
    return {
      ...record,
      add,
      deliveries: own,
      lastLockMs: Math.max(-1, ...lockTimes),
      goneMs: freeing[0]?.endMs ?? Infinity,
      mayBeSuperseded: later.some((call) =>
        call.kind === 'cancel' ? call.answer !== false : call.kind === 'replace' && recordOf(call),
      ),
    }
  })
}
