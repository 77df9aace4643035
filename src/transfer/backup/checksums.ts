/** The `SHA256SUMS` file of a backup, in the format that `sha256sum --check` reads. */
import { recordFileName, type Manifest } from './manifest.ts'

export const MANIFEST_FILE = 'manifest.json'
export const CHECKSUMS_FILE = 'SHA256SUMS'

export function checksumLine(sha256: string, name: string): string {
  return `${sha256}  ${name}\n`
}

/** Returns the contents of `SHA256SUMS`, with the manifest's line first. */
export function checksumList(manifestSha256: string, { topics }: Manifest): string {
  const lines = topics.flatMap(({ partitions }, topicIndex) =>
    partitions.flatMap(({ sha256 }, partition) =>
      sha256 === null ? [] : checksumLine(sha256, recordFileName(topicIndex, partition)),
    ),
  )
  return checksumLine(manifestSha256, MANIFEST_FILE) + lines.join('')
}
