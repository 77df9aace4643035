/** Checks the shape of the records that an application sends, and the names of a send's options. Hot path: runs for every record. */
import { optionsFault, show } from '../check-options.ts'
import { ClientError } from '../client-error.ts'
import { isHarmless, nameFinder } from '../misplaced-fields.ts'
import type { ProducerRecord, WriteOptions } from './producer-options.ts'

const RECORD_PARTS: Readonly<Record<keyof ProducerRecord, true>> = {
  topic: true,
  partition: true,
  key: true,
  value: true,
  headers: true,
  timestamp: true,
}

const WRITE_OPTIONS: Readonly<Record<keyof WriteOptions, true>> = {
  signal: true,
  expectedOffset: true,
  keyUnchangedSince: true,
  token: true,
  id: true,
  notBefore: true,
}

export const NO_OPTIONS: WriteOptions = Object.freeze({})

const findName = nameFinder(Object.keys({ ...RECORD_PARTS, ...WRITE_OPTIONS }))

/** The options of a send. As a callback of `map`, a send gets three arguments, of which the second is an index. */
export function sendOptions(given: WriteOptions | undefined, argumentCount: number): WriteOptions {
  return argumentCount === 3 && typeof given === 'number' ? NO_OPTIONS : (given ?? NO_OPTIONS)
}

export function sendOptionsFault(options: WriteOptions): ClientError | null {
  return options === NO_OPTIONS ? null : optionsFault('the options of a send', options, WRITE_OPTIONS)
}

/** The error for a value that cannot be sent as a record, or null if its shape is valid. */
export function recordFault(record: unknown, options: WriteOptions): ClientError | null {
  const fault = fieldsFault(record, options)
  if (fault !== null) return fault
  const { topic, value } = record as ProducerRecord<unknown, unknown>
  if (value !== undefined) return null
  const other = Object.keys(record as object).find((name) => !Object.hasOwn(RECORD_PARTS, name))
  const cause = other === undefined || 'value' in (record as object) ? 'it is undefined' : `it has '${other}'`
  const message = `Cannot send a record without value to '${topic}': ${cause}. Give a value, or value: null for a tombstone`
  return new ClientError('CLIENT_BAD_ARGUMENT', message)
}

/** Like `recordFault`, for a job, which may have no value. */
export function fieldsFault(record: unknown, options: WriteOptions): ClientError | null {
  const { topic } = (record ?? {}) as Partial<ProducerRecord>
  if (typeof topic !== 'string' || topic === '') {
    const found = topic === undefined ? show(record) : `a record with topic ${show(topic)}`
    const message = `Cannot send ${found}: expected a record such as { topic: 'events', value: 'text' }`
    return new ClientError('CLIENT_BAD_ARGUMENT', message)
  }
  // Use `for … in` and a `switch` on constants, because they allocate nothing.
  for (const field in record as object) {
    switch (field) {
      case 'topic':
      case 'value':
      case 'key':
      case 'headers':
      case 'partition':
      case 'timestamp':
      case 'offset': // a field of a consumed record that is being forwarded
        break
      default: {
        const fault = otherFieldFault(record as ProducerRecord, field, options)
        if (fault !== null) return fault
      }
    }
  }
  return null
}

/** Like `recordFault`, for an array of records. Returns the first error. */
export function recordsFault(records: unknown, options: WriteOptions): ClientError | null {
  if (!Array.isArray(records)) {
    const message = `Cannot send ${show(records)}: expected an array of records`
    return new ClientError('CLIENT_BAD_ARGUMENT', message)
  }
  for (const record of records as readonly unknown[]) {
    const fault = recordFault(record, options)
    if (fault !== null) return fault
  }
  return null
}

/** A field that resembles an option or a part of a record is a mistake, unless the send has the real one too. */
function otherFieldFault(record: ProducerRecord, field: string, options: WriteOptions): ClientError | null {
  const name = findName(field)
  if (name === null || isHarmless(record, field)) return null
  const isOption = Object.hasOwn(WRITE_OPTIONS, name)
  if (Reflect.get(isOption ? options : record, name) !== undefined) return null
  const cause = isOption
    ? `${name === field ? 'it' : name} is an option. Use send(record, { ${name} }), or leave the field out`
    : `did you mean '${name}'?`
  return new ClientError('CLIENT_BAD_ARGUMENT', `Cannot send a record with the field ${field}: ${cause}`)
}
