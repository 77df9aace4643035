/** Checks the history of a run of named jobs against J8 to J12 (docs/development/jobs-design.md). All times are the simulation's. */

/** A broker rounds its wall clock, in ms. */
const ROUNDING_MS = 2
const UNFINISHED = ['waiting', 'delayed', 'running']

export function findViolations(history): string[] {
  const violations = []
  for (const [key, adds] of Map.groupBy(history.adds, keyOf)) {
    const own = (list) => list.filter((each) => keyOf(each) === key)
    const calls = {
      adds,
      cancels: own(history.cancels),
      gets: own(history.gets),
      results: own(history.results),
    }
    const jobs = describeJobs(own(history.jobs), calls, history)
    const report = (invariant, text, ...facts) =>
      violations.push(`${invariant}: ${key}: ${text}: ${JSON.stringify(facts)}`)
    for (const check of [checkAdds, checkEnds, checkLocks, checkRetries, checkResults, checkGets])
      check(jobs, calls, report)
  }
  return violations
}

const keyOf = ({ topic, name }) => `${topic}/${name}`
const earliest = (times) => times.reduce((a, b) => Math.min(a, b), Infinity)
const answeredMs = ({ answer, endMs }) => (answer === undefined ? Infinity : endMs)

/** The committed records of one name, in offset order, with what is known about each. */
function describeJobs(records, { adds, cancels }, history) {
  const jobs = records.map((record) => {
    const isOwn = ({ topic, offset }) => topic === record.topic && offset === record.offset
    const deliveries = history.deliveries.filter(isOwn)
    return {
      ...record,
      add: history.adds[record.value],
      deliveries,
      locks: history.locks.filter(isOwn),
      ackedMs: earliest(adds.filter(({ answer }) => answer?.offset === record.offset).map(answeredMs)),
      hasCompleted: deliveries.some(({ verdict }) => verdict === 'complete'),
      isAccepted: deliveries.some(({ outcome }) => outcome === 'accepted'),
      isDeadLetter: history.deadLetters.has(record.value),
    }
  })
  for (const [index, job] of jobs.entries()) {
    job.laterAckedMs = earliest(jobs.slice(index + 1).map(({ ackedMs }) => ackedMs))
    // A cancellation whose response was lost reports an error or false, and a failed call may take effect later.
    job.mayBeCancelled = cancels.some(
      (cancel) =>
        cancel.startMs <= job.laterAckedMs &&
        answeredMs(cancel) >= job.add.startMs &&
        cancel.error?.startsWith('INVALID_RECORD_STATE') !== true,
    )
    // Whether a cancellation returns true or false, no earlier job has the name afterwards.
    const cancelledMs = earliest(cancels.filter(({ startMs }) => startMs > job.ackedMs).map(answeredMs))
    const verdicts = job.deliveries.filter(({ outcome }) => outcome === 'accepted' || outcome === 'rejected')
    const endedMs = earliest(verdicts.map(({ settledMs }) => settledMs))
    const next = jobs[index + 1]?.add
    job.mayBeReplaced = next?.ifExists === 'replace' && next.startMs <= endedMs
    /** From this time on, the job has certainly ended or lost its name. */
    job.goneMs = earliest([job.laterAckedMs, cancelledMs, endedMs])
  }
  return jobs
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
    // A retry finds the job that its first attempt has stored.
    if (job === undefined || job.value === add.value) continue
    if (add.id !== undefined && add.id === job.add.id) continue
    if (add.ifExists === 'replace') report('J8', 'a replacement is reported as a duplicate', add)
    else if (job.goneMs < add.startMs) report('J8', 'a duplicate names a job that had ended', add, job)
  }
}

function checkEnds(jobs, _, report) {
  for (const job of jobs)
    if (!job.hasCompleted && !job.isDeadLetter && !job.mayBeReplaced && !job.mayBeCancelled)
      report('J8', 'a job has not run to its end', job)
}

function checkLocks(jobs, _, report) {
  for (const [index, job] of jobs.entries()) {
    for (const delivery of job.deliveries) {
      // A leader that has been replaced may lock a record too, but it delivers nothing.
      const locks = job.locks.filter(({ deliveryCount }) => deliveryCount === delivery.deliveryCount)
      if (earliest(locks.map(({ atMs }) => atMs)) > job.goneMs)
        report('J9', 'a job was acquired after its replacement, cancellation or end', delivery, job)
      for (const other of jobs.slice(index + 1).flatMap(({ deliveries }) => deliveries))
        if (Math.max(delivery.startMs, other.startMs) < Math.min(delivery.endMs, other.endMs))
          report('J10', 'two jobs hold locks together', delivery, other)
    }
  }
}

function checkRetries(jobs, _, report) {
  for (const { deliveries } of jobs)
    for (const retry of deliveries.filter(
      ({ retryAtMs, outcome }) => retryAtMs > 0 && outcome === 'released',
    )) {
      for (const next of deliveries)
        if (next.deliveryCount > retry.deliveryCount && next.startMs < retry.retryAtMs - ROUNDING_MS)
          report('J12', 'a job was delivered before the time of its RetryError', retry, next)
    }
}

function checkResults(jobs, { results, gets }, report) {
  for (const result of results) {
    const { answer } = result
    const line = jobs.filter(({ offset }) => offset >= result.offset)
    // The job, and those that may have replaced it.
    line.length = line.findIndex((job) => !job.mayBeReplaced || job.isAccepted) + 1
    if (answer === undefined) {
      report('J11', 'result() has given no outcome', result)
      continue
    }
    const source = line.find((job) => explains(job, answer))
    if (source === undefined) {
      // A running job ends in its own way after its replacement was cancelled.
      const isCancelled = answer.state === 'cancelled' || answer.state === 'unknown'
      if (!isCancelled || !isReplacedAndCancelled(jobs, line.at(-1)))
        report('J11', 'result() has given the outcome of no related job', result, line)
      continue
    }
    for (const get of gets)
      if (
        get.startMs >= result.endMs &&
        UNFINISHED.includes(get.answer?.state) &&
        get.answer.offset <= source.offset
      )
        report('J11', 'the name is not free after result()', result, get)
  }
}

function explains(job, { state, value, reason }) {
  if (state === 'completed') return job.hasCompleted && value === job.value
  if (state === 'failed') return job.isDeadLetter && (!/^\d+$/.test(reason) || reason === `${job.value}`)
  // The outcome of a cancellation is lost if the leader fails right after it.
  return job.mayBeCancelled
}

function isReplacedAndCancelled(jobs, job) {
  const later = jobs.slice(jobs.indexOf(job) + 1)
  const end = later.findIndex(({ add }) => add.ifExists !== 'replace')
  return later
    .slice(0, end < 0 ? later.length : end)
    .some(
      ({ mayBeCancelled, add }) =>
        mayBeCancelled && add.startMs < (job.deliveries.at(-1)?.settledMs ?? Infinity),
    )
}

function checkGets(jobs, { gets }, report) {
  for (const get of gets) {
    if (get.answer === undefined) continue
    const job = jobs.find(({ offset }) => offset === get.answer?.offset)
    if (UNFINISHED.includes(get.answer?.state) && job?.goneMs < get.startMs)
      report('J8', 'get() shows a job as unfinished that had ended', get, job)
    if (get.answer?.state === 'completed' && !explains(job, { state: 'completed', value: get.answer.result }))
      report('J11', 'get() shows a result that is not of its job', get, job)
  }
}
