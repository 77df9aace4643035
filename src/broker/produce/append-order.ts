/**
 * Appends the batches of a connection in the order they were sent, although validation can be asynchronous. A step runs at
 * once, with no promise, unless an earlier step of its connection is pending.
 *
 * Invariant: a step starts after all earlier steps of its connection have ended, and never starts if one of the pending steps threw.
 */
import type { ByteBudget } from '../../rpc/byte-budget.ts'
import type { ServerChannel } from '../../rpc/server-channel.ts'

type Channel = Pick<ServerChannel, 'watchEnd' | 'unwatchEnd'>

interface Backlog {
  last: Promise<void>
  bytes: number
  /** The part of `bytes` that is charged to the budget. */
  chargedBytes: number
  readonly onEnd: () => void
}

export class AppendOrder {
  readonly #backlogs = new Map<Channel, Backlog>()
  readonly budget: ByteBudget

  /** @param budget - Is charged for the backlog of a closed connection, which no longer counts its own requests. */
  constructor(budget: ByteBudget) {
    this.budget = budget
  }

  /** @param bytes - Memory that the step holds. @returns Null if the step has already ended. */
  run(channel: Channel, bytes: number, step: () => Promise<void> | null): Promise<void> | null {
    const known = this.#backlogs.get(channel)
    const running = known === undefined ? step() : known.last.then(() => step() ?? undefined)
    if (running === null) return null
    const backlog = known ?? this.#open(channel, running)
    backlog.bytes += bytes
    const last: Promise<void> = running.finally(() => {
      backlog.bytes -= bytes
      if (backlog.last !== last) return
      this.#backlogs.delete(channel)
      channel.unwatchEnd(backlog.onEnd)
      this.budget.release(backlog.chargedBytes)
    })
    backlog.last = last
    return last
  }

  #open(channel: Channel, first: Promise<void>): Backlog {
    const backlog: Backlog = {
      last: first,
      bytes: 0,
      chargedBytes: 0,
      onEnd: () => {
        backlog.chargedBytes = backlog.bytes
        this.budget.take(backlog.bytes)
      },
    }
    this.#backlogs.set(channel, backlog)
    channel.watchEnd(backlog.onEnd)
    return backlog
  }
}
