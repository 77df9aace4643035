/**
 * Decides which lock token may append to the partitions of a topic with `fencing.lock`.
 *
 * A leader persists nothing. It asks the key store who holds the lock when it sees the first token of its epoch or a higher
 * one, and from then on refuses lower tokens. Every token that an earlier leader accepted held the lock before that query, and
 * each new holder gets a higher token. So the fence depends on nothing that retention, compaction or a new replica could lose,
 * and a forged token cannot raise it.
 *
 * Invariants (docs/development/faults.md K5):
 * - The tokens in a partition's log never decrease.
 * - A holder is trusted only for the time that its lease had left when the leader asked, so nothing is appended after its expiry.
 *
 * Data plane: a batch of the known holder costs two lookups.
 */
import { within } from '../../base/wait.ts'
import type { Clock } from '../../env/index.ts'
import type { TopicConfig } from '../../metadata/topic-config.ts'
import type { ResponseOf } from '../../protocol/apis.ts'
import type { LeaderState } from '../../replication/leader-state.ts'
import type { Partition } from '../../replication/partition.ts'

/**
 * The interval at which the lock's holder is confirmed again, so that a holder that has released the lock is rejected even before
 * its successor writes. If the key store does not respond within the same time, the holder may keep writing while its lease
 * lasts.
 */
const RECHECK_MS = 1000
/** The fraction of a lease's remaining time for which its holder is trusted. It allows for clocks that run at different rates. */
const TRUSTED_SHARE = 0.99

type Lock = ResponseOf<'DescribeLock'>

/**
 * The result of checking a token. `lapsed`: it is the last known holder's, but the lease may have expired. `unknown`: the key
 * store has not responded, or has not issued this token.
 */
export type TokenVerdict = 'holder' | 'stale' | 'lapsed' | 'unknown'

/**
 * The last known state of a fencing lock. A topic's partitions can share one such object, so that one query to the key store
 * refreshes it for all of them. Times are monotonic.
 */
interface Fence {
  readonly lockName: string
  /** The highest known token. No lower token will ever hold the lock. */
  readonly token: number
  readonly isHeld: boolean
  checkedAtMs: number
  trustedUntilMs: number
}

export class TokenFences {
  readonly #clock: Clock
  readonly #describeLock: (name: string) => Promise<Lock>
  /** The last known state of each partition's fencing lock, for the current leader epoch. */
  readonly #fences = new WeakMap<LeaderState, Fence>()
  /** The newest state of a topic's fencing lock that any of its partitions has learned. */
  readonly #latest = new WeakMap<TopicConfig, Fence>()

  constructor(clock: Clock, describeLock: (name: string) => Promise<Lock>) {
    this.#clock = clock
    this.#describeLock = describeLock
  }

  /**
   * Queries the key store if `judge` needs newer information. @returns Null if no query is needed; otherwise whether the key
   * store responded.
   */
  prepare(partition: Partition, config: TopicConfig, token: number): Promise<boolean> | null {
    const { leaderState } = partition
    const verdict = this.judge(partition, config, token)
    if (leaderState === null || verdict === 'stale') return null
    const nowMs = this.#clock.monotonicMs()
    if (verdict !== 'holder') return this.#ask(leaderState, config, nowMs)
    const fence = this.#fences.get(leaderState)!
    const isSuperseded = (this.#latest.get(config)?.token ?? token) > token
    if (!isSuperseded && nowMs - fence.checkedAtMs < RECHECK_MS) return null
    return within(this.#clock, RECHECK_MS, this.#ask(leaderState, config, nowMs)).then((wasHeard) => {
      if (wasHeard === undefined) fence.checkedAtMs = this.#clock.monotonicMs()
      return wasHeard ?? false
    })
  }

  /** Checks a token against the last known state of the topic's fencing lock. Call it in the same event-loop turn as the append. */
  judge({ leaderState }: Partition, config: TopicConfig, token: number): TokenVerdict {
    const fence = leaderState === null ? undefined : this.#fences.get(leaderState)
    if (fence?.lockName !== config.fencingLock) return 'unknown'
    if (token < fence.token) return 'stale'
    if (token > fence.token || !fence.isHeld) return 'unknown'
    return this.#clock.monotonicMs() < fence.trustedUntilMs ? 'holder' : 'lapsed'
  }

  async #ask(leader: LeaderState, config: TopicConfig, askedAtMs: number): Promise<boolean> {
    const lockName = config.fencingLock
    const { errorCode, isHeld, token, remainingMs } = await this.#describeLock(lockName)
    if (errorCode !== 0) return false
    const heard = { lockName, token, isHeld, checkedAtMs: 0, trustedUntilMs: -Infinity }
    const fence = laterOf(this.#latest.get(config), laterOf(this.#fences.get(leader), heard))
    if (fence.token === token && isHeld) {
      fence.checkedAtMs = this.#clock.monotonicMs()
      fence.trustedUntilMs = Math.max(fence.trustedUntilMs, askedAtMs + remainingMs * TRUSTED_SHARE)
    }
    this.#fences.set(leader, fence)
    this.#latest.set(config, fence)
    return true
  }
}

/** Returns the newer of two lock states, because responses can arrive out of order. For the same token, "held" is the newer state. */
function laterOf(known: Fence | undefined, heard: Fence): Fence {
  if (known?.lockName !== heard.lockName || known.token < heard.token) return heard
  return known.token > heard.token || known.isHeld || !heard.isHeld ? known : heard
}
