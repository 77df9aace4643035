/**
 * The parts of a benchmark. A workload, listed in `bench/workloads.ts`, opens what it needs (brokers, files, load generators in
 * processes of their own) and returns cases. The runner repeats them in rounds, so that a slow phase of the machine affects all of them.
 *
 * Every repetition of a case does the same work, and proves it by a hash. Work is an amount, except in the timed cases of a comparison.
 */
import type { Histogram } from './core/histogram.ts'
import type { ClientName } from './load/generator.ts'
import type { WarmUpCurve } from './warm-up.ts'

/** The flags of the command line that only some workloads read. */
export const FLAGS = [
  '--durability',
  '--baseline',
  '--entrants',
  '--client',
  '--cases',
  '--seconds',
  '--warm-up',
  '--timeout',
] as const

/** What an acknowledgement of a topic stands on. */
export type Durability = 'disk' | 'os' | 'memory'

export interface Workload {
  readonly name: string
  /** One line for the help text. */
  readonly summary: string
  /** Its cases write much, or make much to read: the runner has memory at hand before them (`warm-memory.ts`). */
  readonly fillsMemory?: boolean
  /** It warms up what it measures, so the runner needs no round that does not count. */
  readonly warmsItself?: boolean
  /** The cases of a section run at the same moment instead of taking turns. */
  readonly isPaired?: boolean
  /** The flags that it reads. Default: `--durability`. */
  readonly flags?: readonly (typeof FLAGS)[number][]
  /** The number of rounds without `--repeat`, at full size and at toy size. */
  readonly rounds?: { readonly full: number; readonly toy: number }
  /** Opens all that the cases need; what has to be closed again goes to `context.onClose`. */
  open(context: WorkloadContext): Promise<readonly Case[]>
}

/** What the command line has set for the whole run. */
export interface WorkloadOptions {
  /** Small sizes: all cases of the workload together once in less than 5 s, to show that they work. */
  readonly isToy: boolean
  /** Of the topics that are measured. */
  readonly durability: Durability
  /** Where profiles of the broker and of load generators go; null: none are recorded. */
  readonly profileDirectory: string | null
  /** The directory that `install-peers` fills. */
  readonly packages: string
  /** A built checkout of another commit. */
  readonly baseline: string | null
  /** The systems of a comparison, as keys of `ENTRANTS`. A baseline always takes part. */
  readonly entrants: readonly string[]
  /** The load generator for the cases that name none. */
  readonly client: ClientName
  /** Keys of `SUSTAINED_CASES`. */
  readonly cases: readonly string[]
  /** The sizes that `partitions` measures; empty: its own. */
  readonly partitionCounts: readonly number[]
  /** The length of each timed run; null: the workload's own. */
  readonly durationMs: number | null
  /** The shortest warm-up of a cluster. */
  readonly warmUpMs: number
  /** A step of `partitions` fails after this long. */
  readonly stepMsMax: number
  /** Ends the run: what was opened is closed, and the runner throws the reason. */
  readonly interruption: AbortController
  readonly onAbsent: (absence: Absence) => void
  readonly onWarmedUp: (curve: WarmUpCurve) => void
}

/** A system, a client of one, or a case that could not be measured. */
export interface Absence {
  readonly system: string
  readonly why: string
}

export interface WorkloadContext extends WorkloadOptions {
  /** An empty directory on the volume that is measured; removed afterwards. */
  readonly directory: string
  /** Runs `task` after the last repetition, last one first, also when the run failed. */
  onClose(task: () => void | Promise<void>): void
}

export interface Case {
  /** Unique within the workload. */
  readonly name: string
  /** Cases of one section take turns. Sections run one after the other. */
  readonly section?: string
  /** It runs once, however many rounds there are. */
  readonly isSingle?: boolean
  readonly conditions: Conditions
  /** Does what must precede each repetition and is not measured. Paired cases all finish this before the first of them runs. */
  prepare?(): Promise<void>
  /** Does the work once. Called again for every repetition. */
  run(): Promise<Measurement>
}

/** What two figures must have in common to be compared. Null: has no meaning for this case. */
export interface Conditions {
  /** What an acknowledgement, or the end of the measurement, stands on. */
  readonly durability: Durability | null
  /** `majority`: of the replicas, which is less than all that are in sync. */
  readonly acks: 0 | 1 | 'majority' | 'all' | null
  /** Bytes of one record, message or write. */
  readonly recordBytes: number | null
  /** Records, requests or messages that may be under way. */
  readonly inFlightMax: number | null
  /** Bytes that may be under way. */
  readonly inFlightBytesMax: number | null
  readonly replicas: number | null
  readonly partitions: number | null
  readonly transport: 'TCP' | 'WebSocket' | 'in-process' | null
  /** Open loop: operations that begin per second, whatever became of those before. */
  readonly ratePerSecond: number | null
}

export const NO_CONDITIONS: Conditions = {
  durability: null,
  acks: null,
  recordBytes: null,
  inFlightMax: null,
  inFlightBytesMax: null,
  replicas: null,
  partitions: null,
  transport: null,
  ratePerSecond: null,
}

export interface Measurement {
  readonly metrics: readonly Metric[]
  /** How long each operation took, where that is a question. */
  readonly latency?: Histogram
  /** Text that names the work done: counts, sizes, checksums of what arrived. Equal for every repetition. */
  readonly work: string
}

export interface Metric {
  readonly name: string
  readonly unit: string
  readonly value: number
  readonly better: 'higher' | 'lower'
}
