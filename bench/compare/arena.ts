/**
 * Runs the cases of a comparison. Each system starts when a case first needs it and stays up, idle while another is measured: a
 * restart would discard its compiled code, and a pause would expire its sessions. Before each case the arena waits for the systems
 * to go idle and syncs the volume, so that no case pays for the one before.
 */
import { spawnSync } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Measured } from '../usage.ts'
import { warmUntilFlat, type WarmUpCurve } from '../warm-up.ts'
import type { Case, Conditions, Measurement, Workload, WorkloadContext } from '../workload.ts'
import { caseName, SYSTEM } from './names.ts'

/** What differs between comparisons. */
export interface ArenaOptions {
  /** The length of a timed run without `--seconds`, at full size and at toy size. */
  readonly durationMs: { readonly full: number; readonly toy: number }
  /** Whether the warm-up also runs our own client, whose process needs one too. */
  readonly warmsOwnClient: boolean
}

export interface CaseSpec<T> {
  readonly system: string
  readonly what: string
  /** Default: `what`, so that the systems take turns. */
  readonly section?: string | undefined
  readonly conditions: Conditions
  /** The case then runs once, for this long. */
  readonly singleMs?: number | undefined
  /** Starts what the case needs. Neither measured nor under the deadline. */
  readonly open: () => Promise<T>
  readonly run: (opened: T) => Promise<Measurement>
  /** Stops the load of a run that missed its deadline. */
  readonly abort?: (opened: T) => Promise<void>
}

/** A JVM's curve has plateaus that look flat for a minute or more, so Kafka's least warm-up is this many times as long. */
const KAFKA_WARM_UP_FACTOR = 6
const CASE_MS_MAX = 150_000
const IDLE_CORES = 0.3
const IDLE_SAMPLE_MS = 200
const SETTLE_MS_MAX = 3000
/** The topics of a section are deleted at its end, and those of the next are created. */
const SECTION_SETTLE_MS_MAX = 15_000

/** The share of a cluster's warm-up time that a case adds with its own load, at least. */
export const CASE_WARM_UP_SHARE = 1 / 10

/** The part of a workload that opens its cases in an arena. */
export function suiteOf(
  open: (arena: Arena) => Promise<readonly Case[]>,
  options: ArenaOptions = { durationMs: { full: 2000, toy: 300 }, warmsOwnClient: true },
): Pick<Workload, 'warmsItself' | 'open'> {
  return { warmsItself: true, open: (context) => open(new Arena(context, options)) }
}

export class Arena {
  readonly context: WorkloadContext
  /** The length of each timed run. */
  readonly durationMs: number
  readonly warmsOwnClient: boolean
  readonly #running: Measured[] = []
  readonly #atSectionEnd: (() => Promise<void>)[] = []
  #section: string | null = null

  constructor(context: WorkloadContext, { durationMs, warmsOwnClient }: ArenaOptions) {
    this.context = context
    this.durationMs = context.durationMs ?? (context.isToy ? durationMs.toy : durationMs.full)
    this.warmsOwnClient = warmsOwnClient
  }

  /** @returns What starts the system at its first call. */
  enter<T extends { readonly servers: Measured }>(start: () => Promise<T>): () => Promise<T> {
    return once(async () => {
      const started = await start()
      this.#running.push(started.servers)
      return started
    })
  }

  /** Calls `turn` until the system's CPU time per record has stopped falling, and records that curve. */
  async warmUp(
    { system, load }: Pick<WarmUpCurve, 'system' | 'load'>,
    turn: () => Promise<readonly Measurement[]>,
    durationMsMin = this.context.warmUpMs,
  ): Promise<void> {
    const factor = system.startsWith(SYSTEM.kafka) ? KAFKA_WARM_UP_FACTOR : 1
    const curve = await warmUntilFlat(() => this.withDeadline(turn()), factor * durationMsMin)
    if (curve.points.length > 0) this.context.onWarmedUp({ system, load, ...curve })
  }

  /** Runs `task` before the first case of another section. */
  atSectionEnd(task: () => Promise<void>): void {
    this.#atSectionEnd.push(task)
  }

  caseOf<T>({ system, what, section = what, conditions, singleMs, open, run, abort }: CaseSpec<T>): Case {
    let opened: T
    return {
      name: caseName(system, what),
      section,
      isSingle: singleMs !== undefined,
      conditions,
      prepare: async () => {
        const isNewSection = section !== this.#section
        this.#section = section
        for (const task of isNewSection ? this.#atSectionEnd.splice(0) : []) await task()
        opened = await open()
        await this.#settle(isNewSection ? SECTION_SETTLE_MS_MAX : SETTLE_MS_MAX)
      },
      run: async () => {
        try {
          return await this.withDeadline(run(opened), singleMs)
        } catch (error) {
          await abort?.(opened)
          throw error
        }
      },
    }
  }

  /** @throws {Error} If `work` takes much longer than a timed run. */
  async withDeadline<T>(work: Promise<T>, durationMs = this.durationMs): Promise<T> {
    const limitMs = CASE_MS_MAX + durationMs
    const finished = new AbortController()
    const expire = async (): Promise<never> => {
      await sleep(limitMs, null, { signal: finished.signal, ref: false })
      throw new Error(`Cannot finish the case: it took more than ${limitMs / 1e3} s`)
    }
    try {
      return await Promise.race([work, expire()])
    } finally {
      finished.abort()
    }
  }

  async #settle(waitMsMax: number): Promise<void> {
    if (this.context.isToy) return
    const cpuMs = (): number => this.#running.reduce((sum, servers) => sum + (servers.findCpuMs() ?? 0), 0)
    const endMs = performance.now() + waitMsMax
    for (let isIdle = false; !isIdle && performance.now() < endMs;) {
      const beforeMs = cpuMs()
      await sleep(IDLE_SAMPLE_MS)
      isIdle = cpuMs() - beforeMs <= IDLE_CORES * IDLE_SAMPLE_MS
    }
    spawnSync('sync', ['-f', this.context.directory]) // Where the command is missing, writeback is left to the system.
  }
}

/** @returns A function that calls `create` at most once. */
export function once<T>(create: () => Promise<T>): () => Promise<T> {
  let created: Promise<T> | null = null
  return () => (created ??= create())
}
