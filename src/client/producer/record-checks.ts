/** Checks the shape of the records that an application sends. Hot path: runs for every record. */
import { show } from '../check-options.ts'
import { ClientError } from '../client-error.ts'
import type { ProducerRecord, WriteOptions } from './producer-options.ts'
import { editDistance } from '../../base/edit-distance.ts'
import type { Logger } from '../../env/index.ts'
import type { SendConditions } from './send-conditions.ts'
import { NO_CONDITION } from '../../records/append-conditions.ts'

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

/** The error for a value that cannot be sent as a record, or null if its shape is valid. Called for every record. */
export function recordFault(record: unknown, conditions: SendConditions | null): ClientError | null {
  const { topic, value, expectedOffset, keyUnchangedSince } = (record ?? {}) as Partial<
    ProducerRecord<unknown, unknown>
  > &
    WriteOptions
  // These are options of a send, and have no effect as fields of a record. Reject them unless the options have a condition too.
  if ((expectedOffset !== undefined || keyUnchangedSince !== undefined) && !hasOffsetCondition(conditions)) {
    const name = expectedOffset === undefined ? 'keyUnchangedSince' : 'expectedOffset'
    const message = `Cannot send a record with the field ${name}: it is an option. Use send(record, { ${name} })`
    return new ClientError('CLIENT_BAD_ARGUMENT', message)
  }
  if (typeof topic === 'string' && topic !== '') {
    if (value !== undefined) return null
    // A record without a value is a tombstone, unless an unknown field, such as the `messages` of kafkajs, suggests a mistake.
    const other = Object.keys(record as object).find((name) => !Object.hasOwn(RECORD_PARTS, name))
    if (other === undefined) return null
    const message = `Cannot send a record without value to '${topic}': it has '${other}', expected { topic: 'events', value: 'text' }, or value: null${suggestion(other)}`
    return new ClientError('CLIENT_BAD_ARGUMENT', message)
  }
  const found = topic === undefined ? show(record) : `a record with topic ${show(topic)}`
  const message = `Cannot send ${found}: expected a record such as { topic: 'events', value: 'text' }`
  return new ClientError('CLIENT_BAD_ARGUMENT', message)
}

/** Like `recordFault`, for an array of records. Returns the first error. */
export function recordsFault(records: unknown, conditions: SendConditions | null): ClientError | null {
  if (!Array.isArray(records)) {
    const message = `Cannot send ${show(records)}: expected an array of records`
    return new ClientError('CLIENT_BAD_ARGUMENT', message)
  }
  for (const record of records as readonly unknown[]) {
    const fault = recordFault(record, conditions)
    if (fault !== null) return fault
  }
  return null
}

function hasOffsetCondition(conditions: SendConditions | null): boolean {
  return (
    conditions !== null && Math.max(conditions.expectedOffset, conditions.keyUnchangedSince) !== NO_CONDITION
  )
}

/** The most warnings that one producer logs about distinct unknown fields, and about topics with an undefined value. */
const WARNINGS_MAX = 20

/** Warns once about each option and field that the producer ignores, such as `Key` or `header`, and once per topic about `value: undefined`. */
export class FieldChecker {
  readonly #logger: Logger
  readonly #reported = new Set<string>()
  readonly #undefinedTopics = new Set<string>()

  constructor(logger: Logger) {
    this.#logger = logger
  }

  check(record: ProducerRecord<unknown, unknown>): void {
    if (record.value === undefined && 'value' in record) this.#reportUndefined(record.topic)
    // Use `for … in` and a `switch` on constants, because they allocate nothing.
    for (const field in record) {
      switch (field) {
        case 'topic':
        case 'value':
        case 'key':
        case 'headers':
        case 'partition':
        case 'timestamp':
        case 'offset': // a field of a consumed record that is being forwarded
        case 'deliveryCount': // a field of a job or a failed record that is being forwarded
          break
        default:
          this.#report(field)
      }
    }
  }

  checkOptions(options: WriteOptions): void {
    if (typeof (options as unknown) !== 'object') {
      this.#reportOptions(options)
      return
    }
    for (const option in options) {
      if (Object.hasOwn(WRITE_OPTIONS, option) || !this.#isFirstReport(`option ${option}`)) continue
      this.#logger.warn(
        `Cannot use an unknown option of a send; sending without it${suggestion(option, WRITE_OPTIONS)}`,
        {
          event: 'client.unknown_send_option',
          option,
        },
      )
    }
  }

  #reportOptions(options: unknown): void {
    if (!this.#isFirstReport('options of a send')) return
    this.#logger.warn(
      'Cannot use the options of a send: expected an object such as { expectedOffset: 0 }; sending without them',
      { event: 'client.unknown_send_option', option: show(options) },
    )
  }

  #isFirstReport(name: string): boolean {
    return this.#reported.size < WARNINGS_MAX && this.#reported.size < this.#reported.add(name).size
  }

  #reportUndefined(topic: string): void {
    if (this.#undefinedTopics.has(topic) || this.#undefinedTopics.size >= WARNINGS_MAX) return
    this.#undefinedTopics.add(topic)
    this.#logger.warn(
      'Cannot use value: undefined as data; sending a tombstone, which deletes the key in a compacted topic. Pass value: null if that is intended',
      { event: 'client.undefined_value', topic },
    )
  }

  #report(field: string): void {
    if (!this.#isFirstReport(field)) return
    this.#logger.warn(
      `Cannot use an unknown record field; sending the record without it${suggestion(field)}`,
      {
        event: 'client.unknown_record_field',
        field,
        expected: nearestField(field) ?? Object.keys(RECORD_PARTS).join(', '),
      },
    )
  }
}

function nearestField(field: string, names: object = RECORD_PARTS): string | undefined {
  return Object.keys(names).find(
    (known) => editDistance(field.toLowerCase(), known.toLowerCase()) <= Math.ceil(known.length / 4),
  )
}

function suggestion(field: string, names: object = RECORD_PARTS): string {
  if (field === 'id' || field === 'notBefore') return ` (it is an option: send(record, { ${field} }))`
  const nearest = nearestField(field, names)
  return nearest === undefined ? '' : ` (did you mean '${nearest}'?)`
}
