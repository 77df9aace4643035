/** Adds the JSON form of keys and values that have a schema, for `consume` and `tail`. */
import type { DecodedJson, SchemaRegistry } from '../../src/index.ts'
import type { Context } from '../context.ts'
import { codeOf } from '../errors.ts'
import type { ShownRecord } from './record-format.ts'
import type { RecordFilter } from './record-filter.ts'
import type { RecordPrinter } from './record-printer.ts'

/** Null for bytes without a schema, and for those that cannot be decoded. */
export type Decode = (record: ShownRecord, part: 'key' | 'value') => Promise<DecodedJson | null>

/** The registry timeout without `--decode`. It is short, so that a slow registry does not delay records that can be shown undecoded. */
const UNASKED_TIMEOUT_MS = 2000
/** The magic byte and the schema ID. */
const SCHEMA_PREFIX_BYTES = 5
/**
 * The limit on lookups of unknown schema IDs. Binary data that starts with a zero byte can look like a new ID in every record,
 * and each ID costs a request.
 */
const UNKNOWN_IDS_MAX = 100

/**
 * Creates the decoder. A payload that does not match its schema is left undecoded, with a note.
 *
 * @param isRequested - Whether the user asked for decoding. If false, an unavailable registry turns decoding off instead of failing.
 * @param verb - The action that the note names for an undecoded payload.
 */
export function recordDecoder(
  { err }: Context,
  registry: SchemaRegistry,
  { isRequested, signal }: { readonly isRequested: boolean; readonly signal: AbortSignal },
  verb: 'printing' | 'filtering',
): Decode {
  const options = { signal, timeoutMs: isRequested ? undefined : UNASKED_TIMEOUT_MS }
  let isOff = false
  let hasNoted = false
  const isBounded = verb === 'filtering' && !isRequested
  const knownIds = new Set<string>()
  const unknownIds = { key: new Set<string>(), value: new Set<string>() }
  return async (record, part) => {
    const { topic, partition, offset, [part]: bytes } = record
    try {
      if (bytes === null || isOff) return null
      const id = bytes.subarray(0, SCHEMA_PREFIX_BYTES).join()
      if (unknownIds[part].size === UNKNOWN_IDS_MAX && !knownIds.has(id)) return null
      const decoded = await registry.toJson(bytes, options)
      if (decoded !== null) knownIds.add(id)
      else if (isBounded && bytes.length >= SCHEMA_PREFIX_BYTES && !knownIds.has(id)) {
        if (unknownIds[part].add(id).size === UNKNOWN_IDS_MAX)
          await err.note(
            `${UNKNOWN_IDS_MAX} schema IDs are unknown, so --filter looks up no more for ${part}s; --decode looks up all`,
          )
      }
      // Warn about an unknown schema ID only for values, because an integer key often looks like a schema ID.
      const isMissed = decoded === null && part === 'value' && bytes.length >= SCHEMA_PREFIX_BYTES
      if (isMissed && verb === 'filtering' && !hasNoted) {
        hasNoted = true
        await err.note(
          `filtering offset ${offset} of ${topic}-${partition} and others like it undecoded. If it has a schema, name its registry with --registry`,
        )
      }
      return decoded
    } catch (error) {
      const isBadPayload = codeOf(error) === 'CLIENT_BAD_FORMAT'
      if (signal.aborted || (isRequested && !isBadPayload)) throw error
      isOff = !isBadPayload && codeOf(error) !== 'TOPIC_AUTHORIZATION_FAILED'
      // When filtering, always warn that decoding failed, because the filter would silently miss the undecoded records. When
      // printing, skip the warning if the cluster has no schema registry, because the user sees the raw bytes.
      if (!hasNoted && (verb === 'filtering' || codeOf(error) !== 'CLIENT_UNSUPPORTED_BY_BROKER'))
        await err.note(
          `${verb} offset ${offset} of ${topic}-${partition} and others like it undecoded. ${(error as Error).message}`,
        )
      hasNoted = true
      return null
    }
  }
}

/** A decoder that never decodes. It warns once that the filter compares raw bytes for a payload that seems to have a schema. */
export function refusingDecoder({ err }: Context): Decode {
  let hasNoted = false
  return async ({ topic, partition, offset, ...record }, part) => {
    if (hasNoted || record[part]!.length < SCHEMA_PREFIX_BYTES) return null
    hasNoted = true
    await err.note(
      `the ${part} at offset ${offset} of ${topic}-${partition} seems to have a schema, but without --decode, --filter compares its bytes`,
    )
    return null
  }
}

export function decodingPrinter(decode: Decode, printer: RecordPrinter): RecordPrinter {
  return {
    async print(records) {
      const decoded: ShownRecord[] = []
      for (const record of records) {
        const mayHaveSchema = record.key?.[0] === 0 || record.value?.[0] === 0
        decoded.push(
          mayHaveSchema
            ? { ...record, keyJson: await decode(record, 'key'), valueJson: await decode(record, 'value') }
            : record,
        )
      }
      await printer.print(decoded)
    },
    end: () => printer.end(),
  }
}

/** Returns the records that pass the filter, in their original form. Payloads decoded for the filter may still be printed raw. */
export async function selectRecords(
  records: readonly ShownRecord[],
  { parts, matches }: RecordFilter,
  decode: Decode,
): Promise<ShownRecord[]> {
  const selected: ShownRecord[] = []
  const distinct = new Set(parts)
  for (const record of records) {
    let seen = record
    for (const part of distinct)
      if (record[part]?.[0] === 0) seen = { ...seen, [`${part}Json`]: await decode(record, part) }
    if (matches(seen)) selected.push(record)
  }
  return selected
}
