/** Checks the lines of `produce --input jsonl`. A valid line is written byte for byte, so large numbers keep their digits. */
import { inputError } from './input-error.ts'

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Whether the line has nothing but spaces, tabs and CRs. */
export function isBlank(line: Uint8Array): boolean {
  return line.every((byte) => byte === 0x20 || byte === 0x09 || byte === 0x0d)
}

/** @throws {CommandError} If the bytes are not exactly one JSON value in UTF-8. */
export function checkJsonValue(value: Uint8Array): void {
  let text: string
  try {
    text = utf8.decode(value)
  } catch {
    throw inputError('it is not valid UTF-8', 'Save the input as UTF-8')
  }
  try {
    JSON.parse(text)
  } catch (error) {
    const trimmed = text.trim()
    if (trimmed.startsWith('[') && /[[{},]$/.test(trimmed))
      throw inputError(
        'the input looks like one JSON array over several lines, not JSON Lines',
        "Convert it with `jq -c '.[]'`, or use --input whole to write it as one record",
      )
    if (trimmed === '{')
      throw inputError(
        'the input looks like a JSON object over several lines, not JSON Lines',
        'Convert it with `jq -c .`, or use --input whole to write it as one record',
      )
    throw inputError(`it is not valid JSON (${(error as Error).message})`, 'Expected one JSON value per line')
  }
}
