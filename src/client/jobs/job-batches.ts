/**
 * Joins the calls about single jobs of one partition into shared requests. A leader serves such requests one at a time and commits for
 * each, so thousands of them would keep every other call waiting.
 *
 * Invariant: a call's request is sent after the call began, so its result is as recent as that of a request of its own.
 */
import { FOUND_NAMES_MAX } from '../../protocol/messages/queue-jobs.ts'
import { abortable } from '../abortable-waits.ts'
import type { AdminRequests } from '../admin/admin-requests.ts'
import { ClientError } from '../client-error.ts'
import type { Lookup } from './job-lookups.ts'

/** A call fails with its request unless its own deadline is this much later, in ms. */
const DEADLINE_SLACK_MS = 100

/** @returns One result for each item. */
type Send<Item, Result> = (lookup: Lookup, items: Item[]) => Promise<readonly Result[]>

interface Waiter<Item, Result> {
  readonly call: Lookup
  readonly item: Item
  /** On the monotonic clock. */
  readonly deadlineMs: number
  readonly resolve: (result: Result) => void
  readonly reject: (error: unknown) => void
}

interface Shape {
  /** The most calls in one request. */
  readonly countMax: number
  /** Whether a call may join another request after its own has failed. If not, a request lasts until the latest deadline of its calls. */
  readonly isRepeatable: boolean
}

export class JobBatches<Item, Result> {
  /** The unsent calls, oldest first. A key has an entry while its request is scheduled or in flight. */
  readonly #lines = new WeakMap<AdminRequests, Map<string, Waiter<Item, Result>[]>>()

  readonly #shape: Shape

  constructor(shape: Shape = { countMax: FOUND_NAMES_MAX, isRepeatable: true }) {
    this.#shape = shape
  }

  /** @param key - Calls with the same key and timeout share a request, so their `send` must be interchangeable. */
  add(call: Lookup, key: string, item: Item, send: Send<Item, Result>): Promise<Result> {
    const { requests, attempted, options } = call
    const { clock } = requests.cluster.ports
    const timeoutMs = requests.timeoutMs(options)
    const lineKey = `${key} ${timeoutMs}`
    const lines = this.#lines.get(requests) ?? new Map<string, Waiter<Item, Result>[]>()
    const line = lines.get(lineKey) ?? []
    if (!lines.has(lineKey)) {
      this.#lines.set(requests, lines.set(lineKey, line))
      clock.endOfTurn(() => void drain(line, this.#shape, send, () => lines.delete(lineKey)))
    }
    const deadlineMs = clock.monotonicMs() + timeoutMs
    const result = new Promise<Result>((resolve, reject) => {
      line.push({ call, item, deadlineMs, resolve, reject })
    })
    return abortable(result, attempted, options.signal)
  }
}

/** Sends one request at a time until the line is empty. Never rejects. */
async function drain<Item, Result>(
  line: Waiter<Item, Result>[],
  { countMax, isRepeatable }: Shape,
  send: Send<Item, Result>,
  onEmpty: () => void,
): Promise<void> {
  while (line.length > 0) {
    const batch = line.splice(0, countMax).filter(({ call }) => call.options.signal?.aborted !== true)
    if (batch.length === 0) continue
    const { call, deadlineMs } = batch.at(isRepeatable ? 0 : -1)!
    const { requests, attempted } = call
    const timeoutMs = Math.max(1, Math.ceil(deadlineMs - requests.cluster.ports.clock.monotonicMs()))
    try {
      const items = batch.map(({ item }) => item)
      const results = await send({ requests, attempted, options: { timeoutMs } }, items)
      for (const [index, { resolve }] of batch.entries()) resolve(results[index]!)
    } catch (error) {
      const isOutage = error instanceof ClientError && error.retriable
      const waiters = isOutage ? [...batch, ...line.splice(0)] : batch
      for (const waiter of waiters) {
        if (isOutage && waiter.deadlineMs > deadlineMs + DEADLINE_SLACK_MS) line.push(waiter)
        else waiter.reject(reword(error, attempted, waiter.call.attempted))
      }
    }
  }
  onEmpty()
}

/** Makes the error of a shared request name the caller's own job. */
function reword(error: unknown, shared: string, own: string): unknown {
  if (shared === own || !(error instanceof ClientError)) return error
  const { code, message, retriable, cause, topic, partition } = error
  return new ClientError(
    code,
    message.replace(shared, () => own),
    {
      retriable,
      cause,
      ...(topic !== undefined && { topic }),
      ...(partition !== undefined && { partition }),
    },
  )
}
