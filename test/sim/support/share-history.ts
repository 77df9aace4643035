/** What the members of a share group saw, and the invariants Q1 to Q9 and Q16 of docs/development/share-design.md over it. Times are the simulator's. */

export interface Delivery {
  readonly partition: number
  readonly offset: number
  readonly deliveryCount: number
  readonly memberId: string
  readonly requestedMs: number
  readonly receivedMs: number
  /** Until when the member could rely on its lock. */
  lockedUntilMs: number
  /** The member sent an acknowledgement other than a renewal. */
  hasVerdict?: boolean
  /** An acceptance was sent and not rejected. */
  mayBeAccepted?: boolean
  acceptanceConfirmedMs?: number
  /** The confirmation came before the lock could expire, so it was this delivery that was accepted. */
  wasAcceptedInTime?: boolean
}

export interface StoredRecord {
  readonly partition: number
  readonly offset: number
  readonly key: string | null
  readonly value: string
  readonly notBeforeMs: number
}

export interface ShareHistory {
  readonly deliveries: readonly Delivery[]
  readonly records: readonly StoredRecord[]
  readonly deadLetters: readonly { readonly value: string; readonly headers: Record<string, string> }[]
  /** A broker that shuts down closes its sessions, which ends their locks before the members know. */
  readonly shutdowns: readonly (readonly [startMs: number, endMs: number])[]
  readonly deliveryCountLimit: number
  /** The limit for each key, or 0 if keys are in order. */
  readonly keyConcurrency?: number
  /** It was trimmed, or the group has no dead-letter topic. Then the counts must show its loss. */
  readonly mayBeLost: (record: StoredRecord) => boolean
  /** By partition, at the end. */
  readonly counts: readonly Record<'droppedCount' | 'expiredCount' | 'cancelledCount', number>[]
  /** Every attempt; `confirmedMs` is Infinity unless it succeeded. */
  readonly cancellations: readonly { partition: number; offset: number; confirmedMs: number }[]
}

export function findViolations(history: ShareHistory): string[] {
  const byRecord = new Map<string, Delivery[]>()
  for (const delivery of history.deliveries) {
    const name = `${delivery.partition}@${delivery.offset}`
    byRecord.set(name, [...(byRecord.get(name) ?? []), delivery])
  }
  const copies = new Map(
    history.deadLetters.map(({ value, headers }) => [
      `${headers['__dlq.errors.partition']}@${headers['__dlq.errors.offset']}`,
      value,
    ]),
  )
  const jobs = history.records.map((record) => {
    const name = `${record.partition}@${record.offset}`
    return { ...record, name, deliveries: byRecord.get(name) ?? [], copy: copies.get(name) }
  })
  const violations = jobs.flatMap((job) =>
    [
      ...check(history, job, job.deliveries, job.copy),
      ...(history.keyConcurrency ? checkLimit : checkOrder)(history, job, jobs),
    ].map(([invariant, text]) => `${invariant}: record ${job.name} ${text}`),
  )
  return [...violations, ...checkCounts(history, jobs)]
}

/** An unconfirmed acceptance or cancellation may or may not have taken effect, so the counts have two bounds. */
function* checkCounts({ counts, cancellations }: ShareHistory, jobs) {
  for (const [index, { droppedCount, expiredCount, cancelledCount }] of counts.entries()) {
    const uncopied = jobs.filter(({ partition, copy }) => partition === index && copy === undefined)
    const without = (flag) =>
      uncopied.filter(({ deliveries }) => !deliveries.some((each) => each[flag])).length
    const [min, count, max] = [
      without('mayBeAccepted'),
      droppedCount + expiredCount + cancelledCount,
      without('wasAcceptedInTime'),
    ]
    if (count < min || count > max)
      yield `Q8: partition ${index} counts ${count} records, and lost ${min} to ${max}`
    const attempts = cancellations.filter(({ partition }) => partition === index)
    const confirmedCount = attempts.filter(({ confirmedMs }) => confirmedMs < Infinity).length
    if (cancelledCount < confirmedCount || cancelledCount > attempts.length)
      yield `Q8: partition ${index} counts ${cancelledCount} cancellations, and confirmed ${confirmedCount}`
  }
}

function* checkLimit({ shutdowns, keyConcurrency }: ShareHistory, job, jobs) {
  if (job.key === null) return
  const locks = jobs
    .filter(({ key, partition }) => key === job.key && partition === job.partition)
    .flatMap(({ deliveries }) => deliveries)
    .filter((one) => !shutdowns.some(([from, to]) => from < one.lockedUntilMs && one.requestedMs < to))
  for (const { receivedMs } of job.deliveries) {
    const live = locks.filter((one) => one.receivedMs <= receivedMs && receivedMs < one.lockedUntilMs)
    if (live.length > keyConcurrency) yield ['Q16', `was one of ${live.length} locks of its key`]
  }
}

function* checkOrder({ shutdowns }: ShareHistory, job, jobs) {
  for (const other of job.key === null ? [] : jobs) {
    if (other.key !== job.key || other.partition !== job.partition || other === job) continue
    const isFirst = job.offset < other.offset && job.notBeforeMs < 0
    for (const a of job.deliveries) {
      const isExcused = shutdowns.some(([from, to]) => from < a.lockedUntilMs && a.requestedMs < to)
      for (const b of other.deliveries) {
        const hadStarted = job.deliveries.some(({ receivedMs }) => receivedMs < b.requestedMs)
        if ((isFirst || hadStarted) && b.receivedMs < a.requestedMs)
          yield ['Q7', `was overtaken by ${other.name}`]
        if (
          !isExcused &&
          a.receivedMs <= b.receivedMs &&
          b.receivedMs < Math.min(a.lockedUntilMs, b.lockedUntilMs)
        )
          yield ['Q7', `ran beside ${other.name}`]
      }
    }
  }
}

function* check(history: ShareHistory, record: StoredRecord, deliveries: Delivery[], copy?: string) {
  const cancellations = history.cancellations.filter(
    ({ partition, offset }) => partition === record.partition && offset === record.offset,
  )
  const mayBeLost = cancellations.length > 0 || history.mayBeLost(record)
  if (copy !== record.value && !mayBeLost && !deliveries.some((each) => each.mayBeAccepted))
    yield ['Q1', 'was neither accepted nor dead-lettered']
  if (
    cancellations.some(({ confirmedMs }) =>
      deliveries.some((each) => confirmedMs < (each.wasAcceptedInTime ? Infinity : each.requestedMs)),
    )
  )
    yield ['Q9', 'ran although it was cancelled']
  for (const a of deliveries) {
    if (a.deliveryCount > history.deliveryCountLimit) yield ['Q4', 'exceeded the delivery count limit']
    if (a.receivedMs < record.notBeforeMs) yield ['Q5', 'was delivered before its time']
    if (a.wasAcceptedInTime && copy !== undefined)
      yield ['Q3', 'was dead-lettered after a confirmed acceptance']
    const isExcused = history.shutdowns.some(([from, to]) => from < a.lockedUntilMs && a.requestedMs < to)
    if (a.deliveryCount === history.deliveryCountLimit && !isExcused && followsLoss(a, deliveries)) {
      const beside = history.deliveries.find(
        (b) =>
          b !== a &&
          b.memberId === a.memberId &&
          Math.max(a.receivedMs, b.receivedMs) < Math.min(a.lockedUntilMs, b.lockedUntilMs) &&
          !history.shutdowns.some(([from, to]) => from < b.lockedUntilMs && b.requestedMs < to),
      )
      if (beside !== undefined) yield ['Q6', `had its last delivery beside offset ${beside.offset}`]
    }
    for (const b of deliveries) {
      if (a === b) continue
      const overlaps =
        a.receivedMs <= b.receivedMs && b.receivedMs < Math.min(a.lockedUntilMs, b.lockedUntilMs)
      if (overlaps && !isExcused)
        yield ['Q2', `was locked by ${a.memberId} and ${b.memberId} at ${b.receivedMs}`]
      const isLater =
        b.requestedMs > a.acceptanceConfirmedMs || (a.wasAcceptedInTime && b.deliveryCount > a.deliveryCount)
      if (isLater) yield ['Q3', `was delivered to ${b.memberId} after a confirmed acceptance`]
      if (a.deliveryCount === b.deliveryCount)
        yield ['Q4', `was delivered twice with count ${a.deliveryCount}`]
    }
  }
}

/** Whether the previous delivery ended without a verdict. A verdict of the same member for an earlier one may have ended it. */
function followsLoss(delivery: Delivery, deliveries: readonly Delivery[]): boolean {
  const previous = deliveries.find(({ deliveryCount }) => deliveryCount === delivery.deliveryCount - 1)
  if (previous === undefined) return false
  return !deliveries.some(
    (each) => each !== delivery && each.memberId === previous.memberId && each.hasVerdict,
  )
}
