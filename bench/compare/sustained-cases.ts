/** The loads of the sustained comparison, by the names that `--cases` takes. */
import type { ToolName } from '../generators/kafka-tools.ts'
import { BULK } from './entrants.ts'
import type { Write } from './topic-cluster.ts'

export interface SustainedCase {
  /** In the table. */
  readonly title: string
  readonly partitions: number
  /** A tool takes only the size of the records from it. */
  readonly load: Write
  /** Default: franz-go. */
  readonly tool?: ToolName
  /** TLS between clients and brokers, and between brokers. Such cases have their own clusters. */
  readonly hasTls?: true
  /** The load fills the topic once, and the rounds read it from the page cache. */
  readonly isRead?: true
  /** The rate is this share of what the slower of Millrace and Kafka reached in `PEAK_CASE`, which then runs first. */
  readonly shareOfPeak?: number
  /** Millrace alone runs the load once, for this long. */
  readonly singleMs?: number
  /** Retention keeps this much of the whole topic. */
  readonly retainedBytes: number
}

export const PEAK_CASE = 'p1'

/** At full speed: four times what a consumer may lag. */
const RETAINED_BYTES = 128 * 2 ** 20
/** At one or two MB/s. */
const SLOW_RETAINED_BYTES = 2 ** 20

function caseOf(what: string, partitions: number, load: Partial<Write> = {}): SustainedCase {
  const title = `${what}, ${partitions === 1 ? '1 partition' : `${partitions} partitions`}`
  return { title, partitions, load: { ...BULK, ...load, isFollowed: true }, retainedBytes: RETAINED_BYTES }
}

export const SUSTAINED_CASES: Readonly<Record<string, SustainedCase>> = {
  p1: caseOf('franz-go', 1),
  p128: caseOf('franz-go', 128),
  p1280: caseOf('franz-go', 1280),
  '100b': caseOf('franz-go, 100 B', 16, { recordBytes: 100 }),
  // Retention counts compressed bytes.
  lz4: { ...caseOf('franz-go, lz4 JSON', 16, { compression: 'lz4' }), retainedBytes: RETAINED_BYTES / 2 },
  zstd: { ...caseOf('franz-go, zstd JSON', 16, { compression: 'zstd' }), retainedBytes: RETAINED_BYTES / 2 },
  tls: { ...caseOf('franz-go, TLS', 1), hasTls: true },
  'tls-lz4': {
    ...caseOf('franz-go, TLS and lz4', 16, { compression: 'lz4' }),
    hasTls: true,
    retainedBytes: RETAINED_BYTES / 2,
  },
  read128: { ...caseOf('franz-go, read a backlog', 128), isRead: true, retainedBytes: 4 * RETAINED_BYTES },
  producers: caseOf('franz-go, 100 producers', 16, { producers: 100 }),
  paced: {
    ...caseOf('franz-go at 2,000/s', 1, { ratePerSecond: 2000 }),
    retainedBytes: 4 * SLOW_RETAINED_BYTES,
  },
  third: {
    ...caseOf('franz-go at a third of the peak', 1),
    shareOfPeak: 1 / 3,
    retainedBytes: RETAINED_BYTES / 2,
  },
  long: { ...caseOf('franz-go for 20 minutes', 1), singleMs: 20 * 60_000 },
  perf1: { ...caseOf('kafka-producer-perf-test', 1), tool: 'ProducerPerformance' },
  perf12: { ...caseOf('kafka-producer-perf-test', 12), tool: 'ProducerPerformance' },
  e2e: { ...caseOf('kafka-e2e-latency', 1), tool: 'EndToEndLatency', retainedBytes: SLOW_RETAINED_BYTES / 4 },
}

export const HEADLINE_CASES: readonly string[] = [
  'p1',
  'p128',
  'read128',
  '100b',
  'lz4',
  'zstd',
  'producers',
  'paced',
  'third',
  'tls',
  'long',
]
