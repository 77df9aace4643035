/**
 * The header by which a topic deduplicates records, and the error messages that report duplicates. Both are a contract with every
 * Kafka client (docs/applications/queues/ids-and-order.md). Data plane.
 */

/** The header with a record's ID, on a topic with `deduplication.window.ms`. */
export const DEDUPLICATION_ID_HEADER = 'millrace-deduplication-id'
/** The longest deduplication ID. A leader stores and compares whole IDs, so that no hash collision can drop a record. */
export const ID_BYTES_MAX = 256

/** The records of a batch that have an ID. */
export interface BatchIds {
  readonly indexes: number[]
  /** The IDs, in the form that `idText` returns. */
  readonly texts: string[]
  lacksKey: boolean
}

/** The record that first used a deduplication ID. */
export interface Original {
  readonly offset: number
  readonly timestamp: number
}

interface Refusal {
  readonly errorMessage: string | null
  readonly recordErrors: readonly { readonly batchIndexErrorMessage: string | null }[]
}

/**
 * A non-digit that is prepended to every ID. V8 hashes a string of digits without its random seed, so a producer could otherwise
 * choose IDs that collide.
 */
const PREFIX = 0x23
const DUPLICATE =
  /^Cannot append the batch: duplicate ID: record (\d+)(?:, first written at offset (\d+), timestamp (\d+)| repeats)/

/** Converts an ID to a string for use as a map key, with one character for each byte. */
export function idText(id: Uint8Array): string {
  // eslint-disable-next-line millrace/no-unbounded-spread -- An ID has at most `ID_BYTES_MAX`, and one call gives a flat string.
  return String.fromCharCode(PREFIX, ...id)
}

/** @param original - Null if it is an earlier record of the same batch. */
export function duplicateMessage(index: number, original: Original | null): string {
  const start = `Cannot append the batch: duplicate ID: record ${index}`
  return original === null
    ? `${start} repeats an ID of this batch`
    : `${start}, first written at offset ${original.offset}, timestamp ${original.timestamp}`
}

/** The arguments of each `duplicateMessage` in a partition's Produce response. Empty for any other error. */
export function parseDuplicates({ errorMessage, recordErrors }: Refusal): Map<number, Original | null> {
  const duplicates = new Map<number, Original | null>()
  for (const message of [errorMessage, ...recordErrors.map((each) => each.batchIndexErrorMessage)]) {
    const [, index, offset, timestamp] = DUPLICATE.exec(message ?? '') ?? []
    if (index === undefined) break
    duplicates.set(
      Number(index),
      offset === undefined ? null : { offset: Number(offset), timestamp: Number(timestamp) },
    )
  }
  return duplicates
}
