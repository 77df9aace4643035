/**
 * Loads and runs the coordinator shards that this broker leads. A shard is the state machine of one partition of an internal
 * topic, in one leader epoch.
 * A coordinator supplies its record type `R`, a codec for it and the state machine `S`; the runtime knows nothing of groups.
 *
 *   lead ─► waits for its turn ─► loading ──► ready ──► ended: resigned, a later epoch, something appended was lost
 *                 ▲                  │ failed             │ still leader of this epoch
 *                 └──── back-off ────┴────────────────────┘      always with a new state, loaded from the log
 *
 * Invariants (docs/development/faults.md G5, G6, CG-1, CG-2, CG-3):
 * - A shard serves requests only while this broker leads in its epoch, and only after it is completely
 *   loaded. Until then requests get COORDINATOR_LOAD_IN_PROGRESS, however often the load fails. They are
 *   never served from an empty state.
 * - A state is never carried from one epoch into the next.
 * - A shard that ends fails all waiting requests with NOT_COORDINATOR, and cancels its timers.
 * - At most `LOADS_MAX` shards load at a time.
 */
import { backoffMs, type BackoffOptions } from '../base/backoff.ts'
import type { Cancel, Clock, Logger, Random } from '../env/index.ts'
import type { ErrorName } from '../protocol/errors.ts'
import { AppendRounds } from './append-rounds.ts'
import type { CoordinatorLog } from './coordinator-log.ts'
import type { RecordCodec } from './record-codec.ts'
import {
  CoordinatorFailure,
  type ShardRead,
  type ShardWrite,
  type TransactionReplay,
} from './shard-context.ts'
import { loadShard } from './shard-loader.ts'
import { findReadOnlyEnd, ShardWriter } from './shard-writer.ts'

/** The interface that the runtime requires of a state machine. */
export interface Shard<R> {
  /** Applies a record that is in the log, or is about to be appended. This is the only way in which the state changes. */
  replay(record: R): void
  /** Replays transactional writes. Absent if the log never has any. */
  readonly transactions?: TransactionReplay<R>
  /** Called when the log has been replayed to its end. The shard then starts whatever is not in the log, such as timers. */
  loaded(): void
  /** Fails all waiting requests, and cancels all timers. Called once; nothing is called afterwards. */
  close(error: ErrorName): void
}

export interface RuntimeOptions<R, S extends Shard<R>> {
  /** Name of the internal topic, for log lines. */
  readonly topic: string
  readonly codec: RecordCodec<R>
  /** Creates a shard with an empty state. `write` and `read` fail until the shard is loaded. */
  readonly createShard: (index: number, write: ShardWrite<R>, leaderEpoch: number, read: ShardRead) => S
  /** The average pause between appends under load (append-rounds.ts). */
  readonly roundMs?: number
  /** How long a write may take to be committed, in ms. */
  readonly writeTimeoutMs: number
  /** Whether the committed state is served, read-only, while later writes cannot commit below `min.insync.replicas`. */
  readonly readsWhileStalled?: boolean
}

/** Why no shard can serve a request. */
export type NoShard = 'NOT_COORDINATOR' | 'COORDINATOR_LOAD_IN_PROGRESS'

/**
 * The most shards that load concurrently. It limits the memory for their reads (shard-loader.ts), and leaves disk bandwidth for
 * other work.
 */
export const LOADS_MAX = 4

/** Pauses between attempts to load, in ms. */
const LOAD_BACKOFF: BackoffOptions = { initialMs: 100, maxMs: 5_000 }

/** A shard that has been ready for this long, in ms, counts as recovered, and its failure count is reset. */
const RECOVERED_AFTER_MS = 30_000

/** A shard that this broker leads, with its loading state. */
interface Led<R, S extends Shard<R>> {
  readonly log: CoordinatorLog
  state:
    | { readonly kind: 'waiting'; readonly cancel: Cancel }
    | { readonly kind: 'loading'; readonly giveUp: AbortController; readonly shard: S }
    | { readonly kind: 'ready'; readonly writer: ShardWriter<R>; readonly shard: S; readonly sinceMs: number }
  /** The number of consecutive failures, counting failed loads and shards that ended soon after loading. */
  failureCount: number
}

export class CoordinatorRuntime<R, S extends Shard<R>> {
  readonly #ports: { readonly clock: Clock; readonly logger: Logger; readonly random: Random }
  readonly #options: RuntimeOptions<R, S>
  readonly #rounds: AppendRounds
  readonly #led = new Map<number, Led<R, S>>()
  /**
   * The shards that wait for another load to end. Invariant: it is empty while fewer than `LOADS_MAX` loads
   * are in progress.
   */
  readonly #queue = new Set<Led<R, S>>()
  #loadCount = 0

  constructor(
    ports: { readonly clock: Clock; readonly logger: Logger; readonly random: Random },
    options: RuntimeOptions<R, S>,
  ) {
    this.#ports = ports
    this.#rounds = new AppendRounds(ports.clock, options.roundMs)
    this.#options = options
  }

  /** The number of shards that this broker leads and that are not loaded yet. */
  get loadingCount(): number {
    let count = 0
    for (const { log, state } of this.#led.values()) if (state.kind !== 'ready' && log.isLed) count++
    return count
  }

  /** Starts to lead a shard in the epoch of `log`. The partition's shard of an earlier epoch is unloaded. */
  lead(log: CoordinatorLog): void {
    this.resign(log.index)
    const led: Led<R, S> = { log, state: { kind: 'waiting', cancel: () => undefined }, failureCount: 0 }
    this.#led.set(log.index, led)
    this.#schedule(led)
  }

  /** Unloads a shard, if this broker leads it. */
  resign(index: number): void {
    const led = this.#led.get(index)
    if (led === undefined) return
    this.#led.delete(index)
    this.#queue.delete(led)
    const { state } = led
    switch (state.kind) {
      case 'waiting':
        state.cancel()
        break
      case 'loading':
        state.giveUp.abort()
        break
      case 'ready':
        state.writer.close('NOT_COORDINATOR')
        state.shard.close('NOT_COORDINATOR')
    }
  }

  /** Unloads all shards. */
  close(): void {
    for (const index of [...this.#led.keys()]) this.resign(index)
  }

  /** Every shard that this broker leads, loaded or not. */
  led(): IterableIterator<{ readonly log: CoordinatorLog }> {
    return this.#led.values()
  }

  /** The log of a shard that this broker leads, loaded or not. */
  findLog(index: number): CoordinatorLog | undefined {
    return this.#led.get(index)?.log
  }

  /** The shard, or the error if it cannot serve requests. */
  findShard(index: number): S | NoShard {
    const led = this.#led.get(index)
    if (led === undefined || !led.log.isLed) return 'NOT_COORDINATOR'
    return led.state.kind === 'ready' ? led.state.shard : 'COORDINATOR_LOAD_IN_PROGRESS'
  }

  /** All shards that can serve requests. */
  *shards(): IterableIterator<S> {
    for (const { log, state } of this.#led.values())
      if (state.kind === 'ready' && log.isLed) yield state.shard
  }

  #schedule(led: Led<R, S>): void {
    if (this.#loadCount >= LOADS_MAX) this.#queue.add(led)
    else void this.#load(led)
  }

  /** Loads a shard and makes it ready. Never rejects. */
  async #load(led: Led<R, S>): Promise<void> {
    const { clock, logger } = this.#ports
    const { log } = led
    const { index: partition, leaderEpoch } = log
    const giveUp = new AbortController()
    const shard: S = this.#options.createShard(
      partition,
      async (records, transaction) => {
        await this.#writerOf(led, shard).write(records, transaction)
      },
      leaderEpoch,
      async () => {
        await this.#writerOf(led, shard).read()
      },
    )
    led.state = { kind: 'loading', giveUp, shard }
    this.#loadCount++
    const startedMs = clock.monotonicMs()
    const readOnlyEnd = this.#options.readsWhileStalled === true ? findReadOnlyEnd(log) : null
    try {
      const { endOffset, recordCount } = await loadShard(clock, log, {
        codec: this.#options.codec,
        replay: (record) => shard.replay(record),
        transactions: shard.transactions,
        endOffset: readOnlyEnd ?? log.logEndOffset,
        signal: giveUp.signal,
      })
      // Check again for an abort, because one may have happened while this function was resuming. If the log changed in that
      // time, `ShardWriter` detects it.
      giveUp.signal.throwIfAborted()
      const ms = Math.round(clock.monotonicMs() - startedMs)
      this.#ready(led, shard, endOffset, readOnlyEnd !== null)
      logger.info('Loaded a coordinator shard', {
        event: 'coordinator.loaded',
        topic: this.#options.topic,
        partition,
        leaderEpoch,
        recordCount,
        ms,
      })
    } catch (error) {
      shard.close('NOT_COORDINATOR')
      if (!giveUp.signal.aborted) this.#failed(led, error as Error)
    } finally {
      this.#loadCount--
      const [next] = this.#queue
      if (next !== undefined) {
        this.#queue.delete(next)
        this.#schedule(next)
      }
    }
  }

  #ready(led: Led<R, S>, shard: S, endOffset: number, isReadOnly: boolean): void {
    const writer = new ShardWriter({ clock: this.#ports.clock, rounds: this.#rounds }, led.log, {
      endOffset,
      isReadOnly,
      readsWhileStalled: this.#options.readsWhileStalled,
      timeoutMs: this.#options.writeTimeoutMs,
      codec: this.#options.codec,
      replay: (record) => shard.replay(record),
      transactions: shard.transactions,
      onEnd: (reason) => this.#ended(led, shard, reason),
    })
    led.state = { kind: 'ready', writer, shard, sinceMs: this.#ports.clock.monotonicMs() }
    shard.loaded()
  }

  #failed(led: Led<R, S>, error: Error): void {
    const { index: partition, leaderEpoch, isLed } = led.log
    // Do not retry if leadership has moved. A call of `lead` or `resign` will follow, and the new leader loads the shard.
    if (!isLed) return
    led.failureCount++
    this.#ports.logger.error('Cannot load a coordinator shard; retrying', {
      event: 'coordinator.load_failed',
      topic: this.#options.topic,
      partition,
      leaderEpoch,
      attempt: led.failureCount,
      error,
    })
    this.#pause(led)
  }

  /** Handles the end of a shard's writer, after which the shard's state no longer matches the log. */
  #ended(led: Led<R, S>, shard: S, reason: string): void {
    const { index: partition, leaderEpoch, isLed } = led.log
    this.#ports.logger.warn('Coordinator shard stopped', {
      event: 'coordinator.unloaded',
      topic: this.#options.topic,
      partition,
      leaderEpoch,
      reason,
    })
    const { state } = led
    const { clock } = this.#ports
    const wasSound = state.kind === 'ready' && clock.monotonicMs() - state.sinceMs > RECOVERED_AFTER_MS
    led.failureCount = wasSound ? 1 : led.failureCount + 1
    if (isLed) this.#pause(led)
    else led.state = { kind: 'waiting', cancel: () => undefined }
    // Close the shard only at the end of the event-loop turn, because the shard method that made the failed write may still be on
    // the stack.
    clock.endOfTurn(() => shard.close('NOT_COORDINATOR'))
  }

  #pause(led: Led<R, S>): void {
    const { clock, random } = this.#ports
    const cancel = clock.after(backoffMs(LOAD_BACKOFF, led.failureCount, random), () => this.#schedule(led))
    led.state = { kind: 'waiting', cancel }
  }

  /** @throws {CoordinatorFailure} unless the shard is ready. */
  #writerOf({ log, state }: Led<R, S>, shard: S): ShardWriter<R> {
    if (state.kind === 'ready' && state.shard === shard) return state.writer
    const isLoading = state.kind === 'loading' && state.shard === shard
    const error = isLoading ? 'COORDINATOR_LOAD_IN_PROGRESS' : 'NOT_COORDINATOR'
    throw new CoordinatorFailure(error, `Cannot use shard ${log.index}: ${error}`)
  }
}
