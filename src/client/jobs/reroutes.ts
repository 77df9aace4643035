/**
 * Sends a job again whose name has moved, because partitions were added.
 *
 * Invariant: a job that is sent again does not overwrite a later replacement that the cluster has accepted.
 */
import { ClientError } from '../client-error.ts'
import type { Delivery } from '../producer/producer-options.ts'

/** How often a job is sent again, and the step by which the pause before that grows. */
const REROUTES = { countMax: 10, pauseMs: 100 }

export interface RoutedJob {
  /** Identifies the name that the job replaces; null if it replaces none. */
  readonly replaces: string | null
  readonly send: () => Promise<Delivery>
  readonly hasMoved: (error: ClientError) => boolean
  /** Pauses, and then fetches the metadata. */
  readonly refresh: (pauseMs: number) => Promise<unknown>
}

/** A send, and the next replacement of its name. */
interface Link {
  sending: Promise<Delivery> | null
  next: Link | null
}

export class Reroutes {
  /** For each name, its latest replacement, and how many are being sent. */
  readonly #lines = new Map<string, { latest: Link; count: number }>()

  send(job: RoutedJob): Promise<Delivery> {
    const { replaces } = job
    const own: Link = { sending: null, next: null }
    if (replaces === null) return this.#send(job, own)
    const line = this.#lines.get(replaces) ?? { latest: own, count: 0 }
    if (line.count++ > 0) line.latest = line.latest.next = own
    this.#lines.set(replaces, line)

    return (own.sending = this.#send(job, own).finally(() => {
      if (--line.count === 0) this.#lines.delete(replaces)
    }))
  }

  async #send(job: RoutedJob, own: Link): Promise<Delivery> {
    for (let attempt = 0; ; attempt++) {
      try {
        return await job.send()
      } catch (error) {
        if (!(error instanceof ClientError) || !job.hasMoved(error) || attempt === REROUTES.countMax)
          throw error
      }
      await job.refresh(attempt * REROUTES.pauseMs)
      for (let link = own.next; link !== null; link = link.next) {
        const later = await link.sending!.catch(() => null)
        if (later !== null && later.duplicate !== true) return later
      }
    }
  }
}
