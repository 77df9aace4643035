/**
 * Marks dead letters from before 0.5.0, which refer to their original record by offset alone (newer ones also have a checksum).
 * If a restore gives the original's partition new offsets, an added header stops a redrive from sending whichever record now has
 * the old offset.
 */
import { decodeUtf8 } from '../../bytes/utf8.ts'
import type { RecordHeader } from '../../records/batch-builder.ts'
import { CHECKSUM_HEADER, DEAD_LETTER_HEADER_PREFIX, NO_CHECKSUM } from '../../records/dead-letter-marks.ts'
import type { SavedTopic } from './manifest.ts'

interface SavedRecord {
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers: readonly RecordHeader[]
}

/** @returns The headers to restore. */
export function markStaleReference(
  { key, value, headers }: SavedRecord,
  topics: readonly Pick<SavedTopic, 'name' | 'partitions'>[],
): readonly RecordHeader[] {
  if (key !== null || value !== null || headers.some((header) => header.key === CHECKSUM_HEADER))
    return headers
  const [topic, partition] = ['topic', 'partition'].map((name) => {
    const text = headers.findLast((header) => header.key === DEAD_LETTER_HEADER_PREFIX + name)?.value ?? null
    return text === null ? null : decodeUtf8(text, 0, text.length)
  })
  const origin = topics.find(({ name }) => name === topic)?.partitions[Number(partition)]
  if (origin === undefined || origin.recordCount === origin.endOffset) return headers
  const isCopy = headers.some((header) => !header.key.startsWith(DEAD_LETTER_HEADER_PREFIX))
  const mark = new TextEncoder().encode(isCopy ? NO_CHECKSUM.copy : NO_CHECKSUM.unknown)
  return [...headers, { key: CHECKSUM_HEADER, value: mark }]
}
