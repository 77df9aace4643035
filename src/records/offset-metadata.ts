/**
 * The commit metadata of a group member whose application gives none: `millrace.partitions=<count>`
 * (client/group/commits/partition-baseline.ts), `;millrace.finished=<text>` (client/finished-records.ts), both, or neither.
 * The member writes the first part. The coordinator adds the second, and removes it for a member that would not skip those records.
 */
const OWN_METADATA = /^(?:millrace\.partitions=(\d{1,9}))?(?:;millrace\.finished=(.*))?$/

export function baselineMetadata(partitionCount: number): string {
  return `millrace.partitions=${partitionCount}`
}

export function finishedMetadata(text: string): string {
  return text === '' ? '' : `;millrace.finished=${text}`
}

export function findBaseline(metadata: string | null): number | null {
  const count = OWN_METADATA.exec(metadata ?? '')?.[1]
  return count === undefined ? null : Number(count)
}

export function finishedTextOf(metadata: string | null): string {
  return OWN_METADATA.exec(metadata ?? '')?.[2] ?? ''
}

export function withoutFinished(metadata: string): string {
  return metadata.slice(0, metadata.length - finishedMetadata(finishedTextOf(metadata)).length)
}

/** Returns the commit metadata as the application gave it. The client's own text becomes ''. */
export function applicationMetadata<T extends string | null>(metadata: T): T | '' {
  return metadata !== null && OWN_METADATA.test(metadata) ? '' : metadata
}
