/** The note that a group member stores with a commit that has no metadata of the application; see group/partition-baseline.ts. */
const PREFIX = 'millrace.partitions='
const BASELINE = /^millrace\.partitions=(\d{1,9})$/

export function baselineMetadata(partitionCount: number): string {
  return `${PREFIX}${partitionCount}`
}

export function findBaseline(metadata: string | null): number | null {
  const match = BASELINE.exec(metadata ?? '')
  return match === null ? null : Number(match[1])
}

/** Stored metadata as the application committed it. */
export function applicationMetadata<T extends string | null>(metadata: T): T | '' {
  return findBaseline(metadata) === null ? metadata : ''
}
