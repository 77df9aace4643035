/** A problem of a cluster, and its remedy. Messages quote names unescaped: escape them for the terminal or page. */

export type HealthStatus = 'healthy' | 'degraded' | 'unavailable'

/** Stable names, for scripts. */
export type FindingName =
  | 'no-controller'
  | 'no-leader'
  | 'below-min-isr'
  | 'disk-full'
  | 'under-replicated'
  | 'low-replication'
  | 'broker-down'
  | 'broker-unreachable'
  | 'voter-silent'
  | 'stuck-transaction'
  | 'corrupt-segment'
  | 'dead-letter-failure'
  | 'id-memory-full'
  | 'disk-low'
  | 'disk-stalled'
  | 'set-aside-records'
  | 'lost-log'
  | 'remote-storage'
  | 'upload-lag'
  | 'mirror-errors'
  | 'mirror-inactive'

export interface Finding {
  readonly status: Exclude<HealthStatus, 'healthy'>
  readonly name: FindingName
  readonly message: string
  readonly advice: string
  /** `topic-partition` of each affected partition. */
  readonly partitions: readonly string[]
}

export function statusOf(findings: readonly Finding[]): HealthStatus {
  if (findings.length === 0) return 'healthy'
  return findings.some(({ status }) => status === 'unavailable') ? 'unavailable' : 'degraded'
}
