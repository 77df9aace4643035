/** Leader election: a lock whose holder publishes a value, and which others can observe. */
import { checkOptions, SIGNAL_OPTION, WAIT_OPTIONS } from '../check-options.ts'
import { checkName } from './key-checks.ts'
import type { KeySession, WireEntry } from './key-session.ts'
import type { HeldLock, KeyCallOptions, LockClaim, LockOptions, ObserveOptions } from './key-types.ts'
import { claimOf, runLocked } from './lock.ts'

/** An election, from `client.election(name)`. It is the lock of the same name. */
export class Election {
  readonly name: string
  readonly #session: KeySession

  /** @hidden */
  constructor(session: KeySession, name: string) {
    this.#session = session
    this.name = checkName(name)
  }

  /**
   * Waits to become the leader, and leads until `work` settles. Otherwise as `client.lock()`.
   *
   * @param value - What observers see, such as this process's address.
   */
  campaign<T>(
    value: string,
    work: (leadership: HeldLock) => T | Promise<T>,
    options: Omit<LockOptions, 'value'> = {},
  ): Promise<T> {
    return runLocked(this.#session, this.name, work, { ...options, value })
  }

  /** The current leader, or null. */
  async leader(options: KeyCallOptions = {}): Promise<LockClaim | null> {
    checkOptions('the options of leader', options, WAIT_OPTIONS)
    return leaderOf(await this.#session.children(this.name, options))
  }

  /** Yields the current leader, or null, and then each change. A slow reader skips to the latest. */
  async *observe(options: ObserveOptions = {}): AsyncGenerator<LockClaim | null, void> {
    checkOptions('the options of observe', options, SIGNAL_OPTION)
    let last: LockClaim | null | undefined
    for await (const children of this.#session.observeChildren(this.name, options.signal)) {
      const leader = leaderOf(children)
      if (last === undefined || leader?.token !== last?.token) yield leader
      last = leader
    }
  }
}

function leaderOf(children: readonly WireEntry[]): LockClaim | null {
  const first = children.find(({ isClaim }) => isClaim)
  return first === undefined ? null : claimOf(first)
}
