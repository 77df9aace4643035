/** The commit metadata that a group member stores when the application gives none. See group/commits/partition-baseline.ts. */
const PREFIX = 'millrace.partitions='
const BASELINE = /^millrace\.partitions=(\d{1,9})$/

export function baselineMetadata(partitionCount: number): string {
  return `${PREFIX}${partitionCount}`
}

export function findBaseline(metadata: string | null): number | null {
  const match = BASELINE.exec(metadata ?? '')
  return match === null ? null : Number(match[1])
}

/** Returns the commit metadata as the application gave it. The client's own default text (`millrace.partitions=N`) becomes ''. */
export function applicationMetadata<T extends string | null>(metadata: T): T | '' {
  return findBaseline(metadata) === null ? metadata : ''
}
