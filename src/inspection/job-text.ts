/** Formats and parses a job's position (`topic:partition:offset`), and matches search text, for the CLI and the console. */
import type { Client, QueueDescription, QueueOffset } from '../client.ts'
import { ClientError } from '../client/client-error.ts'
import { priorityOfTopic } from '../queue-model/queue-topics.ts'

export interface ReadOptions {
  readonly signal?: AbortSignal | undefined
  /** The timeout for each request. */
  readonly timeoutMs?: number | undefined
}

/**
 * The schema decoding errors after which the search falls back to a value's raw bytes: the value only looks as if it had a
 * schema, or the user may not read that schema.
 */
const UNDECODABLE =
  /^(CLIENT_BAD_FORMAT|INVALID_REQUEST|CLIENT_UNSUPPORTED_BY_BROKER|\w+_AUTHORIZATION_FAILED)$/

const JSON_ESCAPE = /\\(?:u[\da-fA-F]{4}|["\\/bfnrt])/g

const decoder = new TextDecoder()

export function placeText({ topic, partition, offset }: QueueOffset): string {
  return `${topic}:${partition}:${offset}`
}

/** The inverse of `placeText`. Null for any other text. */
export function parsePlace(text: string): QueueOffset | null {
  const match = /^([\w.-]+):(\d{1,9}):(\d{1,15})$/.exec(text)
  return match && { topic: match[1]!, partition: Number(match[2]), offset: Number(match[3]) }
}

/** The priority that a topic stands for in a queue. Null if the queue has only one priority. */
export function priorityOf(
  { groupId, settings: { priorities = [] } }: QueueDescription,
  topic: string,
): string | null {
  return priorities.length > 1 ? priorityOfTopic(groupId, priorities, topic) : null
}

/** Whether one of the parts contains the text, ignoring case. Bytes that have a schema also count as their JSON. */
export async function containsText(
  client: Client,
  text: string,
  parts: readonly (Uint8Array | string | null | undefined)[],
  { signal, timeoutMs }: ReadOptions,
): Promise<boolean> {
  const needle = text.toLowerCase()
  for (const part of parts) {
    if (part === null || part === undefined) continue
    if (contains(typeof part === 'string' ? part : decoder.decode(part), needle)) return true
    if (typeof part === 'string' || part[0] !== 0) continue
    try {
      const decoded = await client.schemas().toJson(part, { signal, timeoutMs })
      if (decoded !== null && contains(decoded.json, needle)) return true
    } catch (error) {
      // Rethrow any other failure, because ignoring it could hide a match.
      if (!(error instanceof ClientError && UNDECODABLE.test(error.code))) throw error
    }
  }
  return false
}

/**
 * Whether the text contains `needle`, also after JSON escapes are resolved. Python's JSON escapes every character outside ASCII,
 * and PHP's also escapes slashes.
 */
function contains(text: string, needle: string): boolean {
  if (text.toLowerCase().includes(needle)) return true
  if (!text.includes('\\')) return false
  const unescaped = text.replace(JSON_ESCAPE, (escape) => JSON.parse(`"${escape}"`) as string)
  return unescaped.toLowerCase().includes(needle)
}

/** The last header of that name, as text. */
export function findHeader(
  { headers }: { readonly headers: readonly { readonly key: string; readonly value: Uint8Array | null }[] },
  name: string,
): string | null {
  const value = headers.findLast(({ key }) => key === name)?.value ?? null
  return value && decoder.decode(value)
}
