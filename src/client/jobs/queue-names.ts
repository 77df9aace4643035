/**
 * Finds, cancels and adds a named job across priorities. Each priority's leader knows only its own names, so all are asked.
 *
 * Invariant: an add looks up the name before it sends its job, and afterwards cancels only the jobs that it found. So a crash between
 * the steps leaves both jobs, and two simultaneous replacements cannot cancel each other.
 */
import { DEFAULT_PRIORITY, priorityTopic } from '../../queue-model/queue-topics.ts'
import { JOB_STATES, NO_JOB } from '../../protocol/messages/queue-jobs.ts'
import { abortable } from '../abortable-waits.ts'
import { cancelJob } from '../admin/admin-jobs.ts'
import { describeSettings, findPartitions } from '../admin/admin-queues.ts'
import type { AdminRequests } from '../admin/admin-requests.ts'
import { ClientError } from '../client-error.ts'
import type { Delivery } from '../producer/producer-options.ts'
import { JobError } from './job-error.ts'
import type { JobResults } from './job-results.ts'
import type { JobStatus } from './jobs-types.ts'
import { cancelNamedJob, findByName, getJob, type NamedCall } from './named-jobs.ts'
import { isUnfinished, topicOfPriority, type QueueLayout } from './queue-layout.ts'
import { unlessDenied } from './queue-setup.ts'

/** How long the list of priorities is used before it is read again, in ms. Another process may add one. */
const PRIORITIES_AGE_MS_MAX = 1000

interface Sender {
  readonly isReplacement: boolean
  /** Limits a wait that comes before the send. */
  readonly limit: <T extends object>(work: Promise<T>) => Promise<T>
  readonly send: (topic: string) => Promise<Delivery>
}

/** The names of a handle with `nameScope: 'queue'`. */
export class QueueNames {
  readonly #requests: AdminRequests
  readonly #closed: AbortSignal
  #layout: QueueLayout
  #readAtMs: number
  #reading: Promise<void> | null = null
  /** The last unsettled add of each name. The next one waits for it, so that one handle does not race with itself. */
  readonly #adding = new Map<string, Promise<unknown>>()
  /** Settles when all earlier adds have reached the producer or failed, so that jobs keep the order of their calls. */
  #turn: Promise<unknown> = Promise.resolve()

  constructor(requests: AdminRequests, layout: QueueLayout, closed: AbortSignal) {
    this.#requests = requests
    this.#layout = layout
    this.#closed = closed
    this.#readAtMs = requests.cluster.ports.clock.monotonicMs()
  }

  /** Repeats a call for each priority of the queue. */
  async spread(call: NamedCall): Promise<NamedCall[]> {
    if (this.#requests.cluster.ports.clock.monotonicMs() - this.#readAtMs > PRIORITIES_AGE_MS_MAX) {
      this.#reading ??= this.#readPriorities().finally(() => (this.#reading = null))
      await abortable(this.#reading, call.attempted, call.options.signal)
    }
    const layout = this.#layout
    topicOfPriority(layout, call.priority)
    return layout.priorities.map((priority) => ({ ...call, layout, priority }))
  }

  add(call: NamedCall, sender: Sender): Promise<{ delivery: Delivery; priority: string }> {
    const [earlier, turn] = [this.#adding.get(call.name), this.#turn]
    let pass!: () => void
    const passed = new Promise<void>((resolve) => (pass = resolve))
    this.#turn = turn.then(() => passed)
    const adding = this.#add(call, sender, { earlier, turn, pass })
    const settled = Promise.allSettled([earlier, adding.finally(pass)]).then(() => {
      if (this.#adding.get(call.name) === settled) this.#adding.delete(call.name)
    })
    this.#adding.set(call.name, settled)
    return adding
  }

  async #add(
    call: NamedCall,
    { isReplacement, limit, send }: Sender,
    order: { earlier: Promise<unknown> | undefined; turn: Promise<unknown>; pass: () => void },
  ): Promise<{ delivery: Delivery; priority: string }> {
    const findHolders = async () => {
      await order.earlier
      const calls = await this.spread(call)
      const found = await Promise.all(
        calls.map(async (each) => ({ ...(await findByName(each)), priority: each.priority })),
      )
      await order.turn
      return found.filter(({ job }) => job.offset !== NO_JOB && job.state !== JOB_STATES.failed)
    }
    const holders = await limit(findHolders())
    // To keep a job, send to its priority: the leader then reports it as a duplicate once it is committed, or adds the new job if it
    // has ended meanwhile. Do the same for a running job, because only its leader can hold back the replacement until it ends.
    const joined = holders.filter(({ job }) => !isReplacement || job.state === JOB_STATES.running)
    const { priority } = joined.find((each) => each.priority === call.priority) ?? joined[0] ?? call
    const sending = send(topicOfPriority(this.#layout, priority))
    order.pass()
    const delivery = await sending
    if (!isReplacement || delivery.duplicate === true) return { delivery, priority }
    for (const { topic, partition, job } of holders.filter((each) => each.priority !== priority))
      await cancelJob(
        call.requests,
        call.layout.groupId,
        { topic, partition, offset: job.offset },
        call.options,
      ).catch((error: unknown) => {
        // The old job has started meanwhile, and runs to its end.
        if (!(error instanceof ClientError) || error.code !== 'INVALID_RECORD_STATE') throw error
      })
    return { delivery, priority }
  }

  /** Adds the stored priorities that the handle does not know, once the queue has positions in their topics. */
  async #readPriorities(): Promise<void> {
    const { groupId, priorities: known } = this.#layout
    const [requests, options] = [this.#requests, { signal: this.#closed }]
    const stored = await unlessDenied(describeSettings(requests, groupId, options))
    const added = (stored?.priorities ?? [DEFAULT_PRIORITY]).filter((each) => !known.includes(each))
    const partitions =
      added.length === 0 ? [] : await unlessDenied(findPartitions({ requests, groupId, options }))
    const ready = added.filter((each) =>
      partitions?.some(({ topic }) => topic === priorityTopic(groupId, each)),
    )
    this.#layout = { ...this.#layout, priorities: [...known, ...ready] }
    this.#readAtMs = requests.cluster.ports.clock.monotonicMs()
  }
}

/** Returns the newest unfinished job of a name, or else the newest ended one. */
export async function getNewest<R>(
  calls: readonly NamedCall[],
  isRepeat = false,
): Promise<JobStatus<R> | null> {
  const found = (await Promise.all(calls.map((call) => getJob<R>(call)))).filter((each) => each !== null)
  const [newest = null] = found.sort(
    (a, b) =>
      Number(isUnfinished(b)) - Number(isUnfinished(a)) ||
      b.timestamp - a.timestamp ||
      Number(a.state === 'cancelled') - Number(b.state === 'cancelled'),
  )
  // Read again, because a replacement may have been added at a priority that had already responded.
  return newest?.state === 'cancelled' && calls.length > 1 && !isRepeat ? getNewest(calls, true) : newest
}

export async function awaitNewest<R>(calls: readonly NamedCall[], results: JobResults): Promise<R> {
  const { attempted, layout, options } = calls[0]!
  const job = await getNewest(calls)
  if (job !== null) return results.wait<R>(job, { signal: options.signal })
  if (layout.hasOutcomes)
    throw new JobError(attempted, 'unknown', 'no job has that name, or its outcome has expired')
  throw new ClientError(
    'CLIENT_BAD_ARGUMENT',
    `${attempted}: it stores no outcomes. Pass outcomes: true to client.jobs`,
  )
}

/** Cancels the name's job at each priority. A failure at one of them is thrown after the others have responded. */
export async function cancelAll(calls: readonly NamedCall[]): Promise<boolean> {
  const cancellations = calls.map((call) => cancelNamedJob(call))
  await Promise.allSettled(cancellations)
  return (await Promise.all(cancellations)).includes(true)
}
