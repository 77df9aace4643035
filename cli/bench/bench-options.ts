/** The flags of `millrace bench`, and the load that they describe once defaults are applied. */
import type { ValueKind } from '../../bench/core/values.ts'
import type { ConnectOptions } from '../connect.ts'
import type { OutputFormat } from '../terminal/output.ts'

/** The tests, in the order in which they run. `consume` reads what `produce` wrote. */
export const TESTS = ['produce', 'consume', 'end-to-end'] as const
export type TestName = (typeof TESTS)[number]

type Codec = 'none' | 'gzip' | 'snappy' | 'lz4' | 'zstd'

export interface BenchOptions extends ConnectOptions {
  readonly local?: true
  readonly brokers?: number
  readonly set?: ReadonlyMap<string, string>
  readonly topic?: string
  readonly partitions?: number
  readonly replicationFactor?: number
  readonly config?: ReadonlyMap<string, string>
  readonly keep?: true
  readonly size: number
  readonly values?: ValueKind
  readonly keys: number
  readonly compression: Codec
  readonly acks: 'all' | '1' | '0'
  readonly rate?: number
  readonly inFlight?: number
  readonly producers: number
  readonly groups: number
  readonly consumers: number
  readonly groupPrefix: string
  /** In ms. */
  readonly duration?: number
  readonly records?: number
  /** In ms. */
  readonly warmUp?: number
  readonly html?: string
  readonly quiet?: true
  readonly output?: OutputFormat
}

/** The load that a run generates. It is part of the JSON report, so the field names must not change. Null means unlimited. */
export interface Load {
  readonly recordBytes: number
  readonly values: ValueKind
  readonly keys: number
  readonly compression: Codec
  readonly acks: 'all' | 1 | 0
  readonly ratePerSecond: number | null
  readonly endToEndRatePerSecond: number
  readonly inFlightBytes: number
  readonly producers: number
  readonly groups: number
  readonly consumers: number
  readonly durationMs: number | null
  readonly records: number | null
  readonly warmUpMs: number
}
