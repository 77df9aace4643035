/** Adds the JSON form of keys and values that have a schema, for `consume` and `tail`. */
import type { DecodedJson, SchemaRegistry } from '../../src/index.ts'
import type { Context } from '../context.ts'
import { codeOf } from '../errors.ts'
import type { ShownRecord } from './record-format.ts'
import type { RecordPrinter } from './record-printer.ts'

/** Without `--decode`, the registry must not hold up records that could be shown as they are. */
const UNASKED_TIMEOUT_MS = 2000

/**
 * A payload that does not match its schema is printed as it is, with a note.
 *
 * @param isRequested - If false, an unavailable registry only ends the decoding.
 */
export function decodingPrinter(
  { err }: Context,
  registry: SchemaRegistry,
  printer: RecordPrinter,
  { isRequested, signal }: { readonly isRequested: boolean; readonly signal: AbortSignal },
): RecordPrinter {
  const options = { signal, timeoutMs: isRequested ? undefined : UNASKED_TIMEOUT_MS }
  let isOff = false
  let hasNoted = false
  const decode = async (
    bytes: Uint8Array | null,
    { topic, partition, offset }: ShownRecord,
  ): Promise<DecodedJson | null> => {
    try {
      return bytes === null || isOff ? null : await registry.toJson(bytes, options)
    } catch (error) {
      const isBadPayload = codeOf(error) === 'CLIENT_BAD_FORMAT'
      if (signal.aborted || (isRequested && !isBadPayload)) throw error
      isOff = !isBadPayload && codeOf(error) !== 'TOPIC_AUTHORIZATION_FAILED'
      if (!hasNoted && codeOf(error) !== 'CLIENT_UNSUPPORTED_BY_BROKER')
        await err.note(
          `printing offset ${offset} of ${topic}-${partition} and others like it undecoded. ${(error as Error).message}`,
        )
      hasNoted = true
      return null
    }
  }
  return {
    async print(records) {
      const decoded: ShownRecord[] = []
      for (const record of records) {
        const mayHaveSchema = record.key?.[0] === 0 || record.value?.[0] === 0
        decoded.push(
          mayHaveSchema
            ? {
                ...record,
                keyJson: await decode(record.key, record),
                valueJson: await decode(record.value, record),
              }
            : record,
        )
      }
      await printer.print(decoded)
    },
    end: () => printer.end(),
  }
}
