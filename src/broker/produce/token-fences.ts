/**
 * Decides which lock token may append to the partitions of a topic with `fencing.lock`.
 *
 * A leader stores nothing. It asks the key store who holds the lock when it sees the first token of its epoch or a higher
 * one, and from then on refuses lower tokens. Every token that an earlier leader accepted held the lock before that question,
 * and tokens rise with each holder. So the fence depends on nothing that retention, compaction or a new replica could lose,
 * and a made-up token cannot raise it.
 *
 * Invariant (docs/development/faults.md K5): the tokens in a partition's log never decrease.
 *
 * Data plane: a batch of the known holder costs two lookups.
 */
import type { Clock } from '../../env/index.ts'
import type { TopicConfig } from '../../metadata/topic-config.ts'
import type { ResponseOf } from '../../protocol/apis.ts'
import type { LeaderState } from '../../replication/leader-state.ts'
import type { Partition } from '../../replication/partition.ts'

/**
 * The holder is confirmed again after this long, so that one that has lost the lock is refused even before its successor
 * writes. That is a courtesy: if the key store does not respond within the same time, the holder's writes continue.
 */
const RECHECK_MS = 1000

type Lock = ResponseOf<'DescribeLock'>

interface Fence {
  readonly lockName: string
  /** No lower token will ever hold the lock. */
  readonly token: number
  readonly isHeld: boolean
}

export class TokenFences {
  readonly #clock: Clock
  readonly #describeLock: (name: string) => Promise<Lock>
  /** For one partition in one leader epoch. */
  readonly #fences = new WeakMap<LeaderState, Fence>()
  /** When a topic's holder was last confirmed, so that its partitions share one recheck. */
  readonly #rechecks = new WeakMap<TopicConfig, { readonly token: number; readonly atMs: number }>()

  constructor(clock: Clock, describeLock: (name: string) => Promise<Lock>) {
    this.#clock = clock
    this.#describeLock = describeLock
  }

  /** Asks the key store if `judge` needs it. @returns Null if it does not; otherwise whether the key store responded. */
  prepare({ leaderState }: Partition, config: TopicConfig, token: number): Promise<boolean> | null {
    const lockName = config.fencingLock
    if (leaderState === null) return null
    const verdict = this.#judge(leaderState, lockName, token)
    if (verdict === 'stale') return null
    const recheck = this.#rechecks.get(config)
    if (
      verdict === 'holder' &&
      recheck?.token === token &&
      this.#clock.monotonicMs() - recheck.atMs < RECHECK_MS
    )
      return null
    const learned = this.#describeLock(lockName).then((lock) => this.#learn(leaderState, config, lock))
    if (verdict === 'unknown') return learned
    return new Promise((resolve, reject) => {
      const cancel = this.#clock.after(RECHECK_MS, () => {
        this.#rechecks.set(config, { token, atMs: this.#clock.monotonicMs() })
        resolve(false)
      })
      learned.then(resolve, reject).finally(cancel)
    })
  }

  /** Call in the turn of the append. `unknown`: the key store has not been heard, or has not issued this token. */
  judge({ leaderState }: Partition, config: TopicConfig, token: number): 'holder' | 'stale' | 'unknown' {
    return leaderState === null ? 'unknown' : this.#judge(leaderState, config.fencingLock, token)
  }

  #judge(leader: LeaderState, lockName: string, token: number): 'holder' | 'stale' | 'unknown' {
    const fence = this.#fences.get(leader)
    if (fence?.lockName !== lockName) return 'unknown'
    if (token < fence.token) return 'stale'
    return token === fence.token && fence.isHeld ? 'holder' : 'unknown'
  }

  #learn(leader: LeaderState, config: TopicConfig, { errorCode, isHeld, token }: Lock): boolean {
    if (errorCode !== 0) return false
    const lockName = config.fencingLock
    const known = this.#fences.get(leader)
    // Responses can overtake each other. For one token, "held" is the later state.
    if (
      known?.lockName === lockName &&
      (known.token > token || (known.token === token && known.isHeld && !isHeld))
    )
      return true
    this.#fences.set(leader, { lockName, token, isHeld })
    this.#rechecks.set(config, { token, atMs: this.#clock.monotonicMs() })
    return true
  }
}
