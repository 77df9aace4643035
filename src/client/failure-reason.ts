/** Converts any value that a handler has thrown into text or into an `Error`. */
import { withoutFrames } from '../base/stack-text.ts'
import { CAUSE_SEPARATOR, REASON_LENGTH_MAX } from '../protocol/messages/share-acknowledge.ts'

/** How many levels of causes and aggregated errors are followed. The limit is needed because they may form a cycle. */
const DEPTH_MAX = 4
const AGGREGATED_MAX = 3

/** Describes a thrown value for a dead letter: its name, message and causes, without the stack trace. */
export function reasonOf(thrown: unknown): string {
  try {
    const name = thrown instanceof Error ? thrown.name : 'Error'
    const parts = [
      ['Error', 'RejectError', 'RetryError'].includes(name) ? '' : name,
      textOf(thrown, DEPTH_MAX),
    ]
    const text = parts.filter((part) => part !== '').join(': ')
    return text.length <= REASON_LENGTH_MAX ? text : `${text.slice(0, REASON_LENGTH_MAX - 1)}…`
  } catch {
    return 'The handler threw a value that cannot be converted to text.'
  }
}

export function errorOf(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : withoutFrames(new Error(reasonOf(thrown), { cause: thrown }))
}

function textOf(thrown: unknown, depth: number): string {
  if (typeof thrown !== 'object' || thrown === null) return String(thrown)
  const { message, cause, errors } = thrown as Partial<AggregateError>
  if (typeof message !== 'string') return jsonOf(thrown)
  if (depth === 0) return message
  // Node reports a failed connection to a host with several addresses as an AggregateError without a message.
  const aggregated = message === '' && Array.isArray(errors) ? errors.slice(0, AGGREGATED_MAX) : [message]
  const text = aggregated.map((each) => textOf(each, depth - 1)).join('; ')
  return cause === undefined || cause === null
    ? text
    : `${text}${CAUSE_SEPARATOR}${textOf(cause, depth - 1)})`
}

/**
 * Serializes only the top-level primitive fields. Nested objects may be circular, or may hold a request with its
 * credentials.
 */
function jsonOf(thrown: object): string {
  const fields = Object.entries(thrown).filter(([, value]) => /^(string|number|boolean)$/.test(typeof value))
  return JSON.stringify(Object.fromEntries(fields))
}
