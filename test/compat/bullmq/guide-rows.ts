/** Runs one row of from-bullmq.md on both systems, each with a new queue. */
import { type Processor, Queue, QueueEvents, Worker, type WorkerOptions } from 'bullmq'
import { expect, it, onTestFinished } from 'vitest'
import type { Jobs, JobsSettings } from '../../../src/index.ts'
import { startServers } from './servers.ts'

export const { redis, client, bootstrap } = await startServers()
let queueCount = 0

interface Side {
  readonly name: string
  /** What the application has seen. It is the row's result, unless the side returns another. */
  readonly seen: unknown[]
  /** Waits until it has this many entries. */
  readonly until: (count: number) => Promise<void>
}

interface BullmqSide extends Side {
  readonly queue: Queue
  readonly events: QueueEvents
  readonly work: (processor: Processor, options?: Partial<WorkerOptions>) => Worker
  readonly idle: () => Promise<void>
}

interface MillraceSide extends Side {
  readonly jobs: Jobs
  /** A further handle of the queue, with these settings. */
  readonly open: (settings?: JobsSettings) => Jobs
}

export const eventually = <T>(read: () => T) => expect.poll(() => read(), { timeout: 60_000, interval: 20 })

export function closing<T extends { close(): unknown }>(part: T): T {
  onTestFinished(async () => void (await part.close()))
  return part
}

function sideOf(name: string): Side {
  const seen: unknown[] = []
  return { name, seen, until: (count) => eventually(() => seen.length).toBeGreaterThanOrEqual(count) }
}

/** @param title - The row's first cell. @param expected - What both sides must see. */
export function row(
  title: string,
  onBullmq: (side: BullmqSide) => Promise<unknown>,
  onMillrace: (side: MillraceSide) => Promise<unknown>,
  expected: unknown,
): void {
  it(title, { timeout: 180_000 }, async () => {
    const name = `row-${++queueCount}`
    const [theirs, ours, connection] = [sideOf(name), sideOf(name), redis]
    const queue = closing(new Queue(name, { connection }))
    const bullmq = await onBullmq({
      ...theirs,
      queue,
      events: closing(new QueueEvents(name, { connection, lastEventId: '0' })),
      work: (processor, options) => closing(new Worker(name, processor, { connection, ...options })),
      idle: () =>
        eventually(() => queue.getJobCountByTypes('waiting', 'prioritized', 'delayed', 'active')).toBe(0),
    })
    const results = { bullmq: bullmq ?? [...theirs.seen] }
    const open = (settings?: JobsSettings): Jobs => closing(client.jobs(name, settings))
    const millrace = (await onMillrace({ ...ours, jobs: open(), open })) ?? ours.seen
    expect({ ...results, millrace }).toEqual({ bullmq: expected, millrace: expected })
  })
}
