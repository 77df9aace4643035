/**
 * Checks the history of job-workload.mjs against a model of names and outcomes: J8, J11 and J14 in docs/development/jobs-design.md.
 *
 * The jobs of a name hold it in the order of their offsets. Each ends in one way: it completes, fails, is cancelled, or is replaced by
 * the next job and takes that job's outcome. A call takes effect at one moment between its start and its end. No rule depends on how
 * fast the machine is.
 */

const UNFINISHED = ['waiting', 'delayed', 'running']

const keyOf = ({ topic, name }) => `${topic}/${name}`
export const earliest = (times) => times.reduce((a, b) => Math.min(a, b), Infinity)
/** A call that failed may take effect at any later time, because its request may still be on its way. */
const answeredMs = ({ answer, endMs }) => (answer === undefined ? Infinity : endMs)
const isConfirmed = ({ outcome }) => outcome !== undefined && outcome !== 'unconfirmed'

/** @param moreChecks - Each gets the jobs and calls of one name, and a function that reports a violation. */
export function findViolations(history, moreChecks = []): string[] {
  const violations = []
  const { adds, cancels, gets, results } = history
  for (const key of new Set([...adds, ...cancels, ...gets].map(keyOf))) {
    const own = (list) => list.filter((each) => keyOf(each) === key)
    const calls = { adds: own(adds), cancels: own(cancels), gets: own(gets), results: own(results) }
    const jobs = describeJobs(own(history.jobs), calls, history)
    const report = (invariant, text, ...facts) =>
      violations.push(`${invariant}: ${text}: ${key}: ${JSON.stringify(facts, omitLinks)}`)
    for (const check of [checkAdds, checkResults, checkCancels, checkGets, ...moreChecks])
      check(jobs, calls, report)
  }
  return violations
}

const omitLinks = (key, value) => (key === 'replacement' || key === 'cancels' ? undefined : value)

/** The stored jobs of one name, in offset order, with what is known about each. */
function describeJobs(records, { adds, cancels, gets, results }, history) {
  const jobs = records.map((record) => {
    const { topic, offset, value } = record
    const add = adds.find((each) => each.value === value)
    // Allowed: a job may reach a worker during a stall, and start after it without a lock. As in Kafka, the broker confirms an
    // acknowledgement below the start offset whoever sends it, so that confirmation proves nothing.
    const deliveries = history.deliveries
      .filter((each) => each.topic === topic && each.offset === offset)
      .map((each) => (each.stalledMs > add.startMs ? { ...each, outcome: 'unconfirmed' } : each))
    const sightings = [...adds, ...gets].filter(({ answer }) => answer?.offset === offset)
    const endings = [
      ...results.filter((call) => call.offset === offset && call.answer !== undefined),
      ...gets.filter(({ answer }) => answer?.offset === offset && !UNFINISHED.includes(answer.state)),
    ]
    return {
      ...record,
      add,
      deliveries,
      /** What callers of `result()` and `get` were told about its end. */
      answers: [...new Map(endings.map(({ answer }) => [outcomeOf(answer), answer])).values()],
      /** By this time, it had certainly been added. */
      addedMs: earliest([...sightings.map(answeredMs), ...deliveries.map(({ startMs }) => startMs)]),
      isAccepted: deliveries.some(({ outcome }) => outcome === 'accepted'),
      isDeadLetter: history.deadLetters.includes(value),
    }
  })
  for (const [index, job] of [...jobs.entries()].reverse()) {
    const next = jobs[index + 1]
    job.addedMs = Math.min(job.addedMs, next?.addedMs ?? Infinity)
    // A call that returns true or false leaves the name free.
    const freedMs = earliest(cancels.filter(({ startMs }) => startMs > job.addedMs).map(answeredMs))
    const verdicts = job.deliveries.filter(({ outcome }) => outcome === 'accepted' || outcome === 'rejected')
    const endedMs = earliest(verdicts.map(({ settledMs }) => settledMs))
    const reportedMs = earliest(results.filter(({ offset }) => offset === job.offset).map(answeredMs))
    /** From this time on, it has certainly ended or lost its name. */
    job.goneMs = earliest([next?.addedMs ?? Infinity, freedMs, endedMs, reportedMs])
    job.replacement = next?.add.ifExists === 'replace' && next.add.startMs <= endedMs ? next : null
    job.cancels = cancels.filter((cancel) => mayHaveCancelled(cancel, job, history.lockMs))
  }
  return jobs
}

const outcomeOf = ({ state, result }) => `${state} ${result}`

function mayHaveCancelled(cancel, job, lockMs) {
  if (cancel.answer === false || cancel.error?.startsWith('INVALID_RECORD_STATE')) return false
  if (job.isAccepted || job.isDeadLetter) return false
  const endMs = answeredMs(cancel)
  if (endMs < job.add.startMs || cancel.startMs > job.goneMs) return false
  // Allowed: a stalled worker starts or continues a job whose lock had expired.
  const mayHaveExpired = endMs - job.add.startMs >= lockMs
  return job.deliveries.every((each) =>
    isConfirmed(each)
      ? Math.min(each.endMs ?? Infinity, each.abortedMs ?? Infinity) <= endMs
      : each.startMs <= endMs || mayHaveExpired,
  )
}

/**
 * Whether the answer is the result of a job that ran twice, or of a delivery that no broker has confirmed. Delivery is at least once, so
 * that job may also have failed, or been replaced or cancelled. These are the only reasons for which callers may disagree.
 */
function isInDoubt(jobs, { result }) {
  return jobs.some(({ deliveries }) => {
    const returns = deliveries.filter(({ verdict }) => verdict === 'complete')
    return returns.some(({ id, outcome }) => id === result && (returns.length > 1 || outcome !== 'accepted'))
  })
}

const agree = (jobs, a, b) => outcomeOf(a) === outcomeOf(b) || isInDoubt(jobs, a) || isInDoubt(jobs, b)

function isOwnOutcome(job, { state, result, reason }, atMs) {
  if (state === 'completed')
    return job.deliveries.some(
      ({ id, verdict, endMs }) => id === result && verdict === 'complete' && endMs <= atMs,
    )
  // A reason that is no number is the broker's or the worker's, such as an expired lock.
  if (state === 'failed') return job.isDeadLetter && (!/^\d+$/.test(reason) || reason === `${job.value}`)
  return state === 'cancelled' && job.cancels.some(({ startMs }) => startMs <= atMs)
}

/** @returns The job, or the one in its chain of replacements, whose outcome the answer is. Null if there is none. */
function findSource(jobs, job, answer, atMs) {
  if (isOwnOutcome(job, answer, atMs)) return job
  const { replacement } = job
  if (job.isAccepted || job.isDeadLetter || replacement === null) return null
  if (!replacement.answers.every((other) => agree(jobs, answer, other))) return null
  return findSource(jobs, replacement, answer, atMs)
}

function checkAdds(jobs, { adds }, report) {
  for (const add of adds) {
    const { answer } = add
    const copies = jobs.filter(({ value }) => value === add.value)
    if (copies.length > 1) report('J8', 'one add has stored two jobs', add)
    if (answer === undefined || answer.offset < 0) continue
    const job = jobs.find(({ offset }) => offset === answer.offset)
    if (job === undefined || (answer.duplicate !== true && job.value !== add.value))
      report('J8', 'an acknowledged job is not in the log', add)
    // Allowed: a retry finds the job that its first attempt has stored.
    if (job === undefined || job.value === add.value) continue
    // Allowed: an ID names its job also after that job's end.
    if (add.id !== undefined && add.id === job.add.id) continue
    if (add.ifExists === 'replace') report('J8', 'a replacement is reported as a duplicate', add)
    else if (job.goneMs < add.startMs) report('J8', 'a duplicate names a job that had ended', add, job)
  }
  for (const job of jobs) {
    const hasReturned = job.deliveries.some(({ verdict }) => verdict === 'complete')
    if (!hasReturned && !job.isDeadLetter && job.replacement === null && job.cancels.length === 0)
      report('J8', 'a job has not run to its end', job)
  }
}

function checkResults(jobs, { results, gets }, report) {
  for (const call of results) {
    const { answer, endMs } = call
    const job = jobs.find(({ offset }) => offset === call.offset)
    // `checkAdds` reports a missing job.
    if (job === undefined) continue
    const source = answer && findSource(jobs, job, answer, endMs)
    if (answer === undefined || answer.state === 'unknown')
      report('J11', 'result() has given no outcome', call, job)
    else if (source === null && job.isAccepted)
      report('J11', 'a job that ran to its end has not given its own result', call, job)
    else if (source === null) report('J11', 'result() has given the outcome of another job', call, job)
    else
      for (const get of gets)
        if (
          get.startMs > endMs &&
          UNFINISHED.includes(get.answer?.state) &&
          get.answer.offset <= source.offset
        )
          report('J11', 'the name is not free after result()', call, get)
  }
  for (const job of jobs)
    if (job.answers.some((a) => job.answers.some((b) => !agree(jobs, a, b))))
      report('J11', 'the callers of one job disagree', job)
}

/**
 * Pairs the calls that returned true with jobs, and the cancelled jobs with calls. If both pairings exist, so does one that covers
 * both (Mendelsohn and Dulmage). Allowed: a call that timed out may or may not have a job.
 */
function checkCancels(jobs, { cancels, gets }, report) {
  const isCancelled = ({ state }) => state === 'cancelled'
  const mayEndCancelled = ({ answers }) => answers.every((each) => isCancelled(each) || isInDoubt(jobs, each))
  const jobsOf = (cancel) => jobs.filter((job) => job.cancels.includes(cancel) && mayEndCancelled(job))
  const successes = cancels.filter(({ answer }) => answer === true)
  for (const cancel of findUnpaired(successes, jobsOf))
    report('J14', 'cancel returned true, but no job has ended as cancelled', cancel)

  const mayInherit = ({ replacement }) =>
    replacement !== null &&
    findSource(jobs, replacement, { state: 'cancelled' }, Infinity) !== null &&
    mayEndCancelled(replacement)
  const cancelled = jobs.filter(
    (job) =>
      gets.some(({ answer }) => answer?.offset === job.offset && isCancelled(answer)) ||
      (job.answers.some(isCancelled) && !mayInherit(job)),
  )
  for (const job of findUnpaired(cancelled, ({ cancels }) => cancels))
    report('J14', 'a job has ended as cancelled, but no cancel returned true for it', job)

  for (const cancel of cancels) {
    const { answer, error, startMs, endMs, timeoutMs } = cancel
    const holder = jobs.find((job) => job.addedMs < startMs && endMs < heldUntilMs(job))
    if (answer === false && holder !== undefined)
      report('J14', 'cancel returned false for a name that was taken', cancel, holder)
    // Allowed: the last retry is left out if it would begin after the timeout.
    if (error !== undefined && !error.startsWith('INVALID_RECORD_STATE') && endMs - startMs < timeoutMs / 2)
      report('J14', 'cancel has failed before its timeout', cancel)
  }
}

/** Until this time, the job or one of its replacements was certainly unfinished. */
function heldUntilMs(job) {
  const returns = job.deliveries.filter(({ verdict }) => verdict === 'complete')
  return earliest([
    ...returns.map(({ endMs }) => endMs),
    ...job.cancels.map(({ startMs }) => startMs),
    // A job can use up its attempts without reaching a handler.
    job.isDeadLetter ? job.add.startMs : Infinity,
    job.replacement === null ? Infinity : heldUntilMs(job.replacement),
  ])
}

/** Gives as many items as possible a partner of their own. @returns The other items. */
function findUnpaired(items, partnersOf) {
  const owners = new Map()
  const pair = (item, tried) =>
    partnersOf(item).some((partner) => {
      if (tried.has(partner)) return false
      tried.add(partner)
      return (!owners.has(partner) || pair(owners.get(partner), tried)) && owners.set(partner, item)
    })
  return items.filter((item) => !pair(item, new Set()))
}

function checkGets(jobs, { gets }, report) {
  for (const get of gets) {
    const { answer, startMs, endMs } = get
    // Allowed: `get` fails during an outage.
    if (answer === undefined) continue
    const newest = jobs.findLast(({ addedMs }) => addedMs < startMs)
    if (newest?.offset > (answer?.offset ?? -1))
      report('J11', 'get() has gone back to an older job', get, newest)
    if (answer === null) continue
    const job = jobs.find(({ offset }) => offset === answer.offset)
    if (job === undefined || job.add.startMs > endMs)
      report('J8', 'get() shows a job that was not added', get)
    else if (answer.progress !== undefined && answer.progress !== job.value)
      report('J11', 'get() shows the progress of another job', get, job)
    else if (UNFINISHED.includes(answer.state)) {
      if (job.goneMs < startMs) report('J8', 'get() shows a job as unfinished that had ended', get, job)
    } else if (!isOwnOutcome(job, answer, endMs))
      report('J11', 'get() shows an outcome that is not of its job', get, job)
  }
}
