/**
 * Formats a Kafka record as a server-sent event. Each record is formatted at most once, however many streams
 * send it. Hot path.
 *
 * Invariant: the event's data is one line of JSON, in which CR and LF are escaped. A record's content
 * therefore cannot inject a field or an event into the stream.
 */
import { toBase64 } from '../../base/base64.ts'
import { writeJson } from '../../base/json-text.ts'
import { parseOutcome, type StoredOutcome } from '../../records/job-outcomes.ts'
import type { RecordView } from '../../records/record-reader.ts'

/**
 * The largest record that is sent, in bytes. For a larger one, the client gets a `reset` event that names the
 * skipped offset. A compressed batch can hold a record of 100 MiB, and JSON escaping would make it up to six
 * times as large.
 */
const RECORD_BYTES_MAX = 4 * 1024 * 1024
/**
 * The estimated overhead of one record or header, in bytes. `RecordEvent.size` adds it to the sizes of keys and values.
 */
const ITEM_BYTES = 100

const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
const strictDecoder = new TextDecoder('utf-8', { ignoreBOM: true, fatal: true })

/**
 * The record header that marks a key as a JSON string. The JSON format of the Confluent REST Proxy stores the key `bob`
 * as `"bob"`, with the quotes. An event stream removes the quotes only if the record has this header.
 *
 * Removing the quotes from every key could leak records. The keys `"bob"` and `bob` may belong to different users, and
 * a stream that is limited to one of them would get the records of both.
 */
export const JSON_KEY_HEADER = { key: 'millrace-key-format', value: new TextEncoder().encode('json') }

export interface TopicIdPartition {
  readonly topic: string
  readonly topicId: string
  readonly partition: number
}

/** What an end user reads instead of an error that may hold secrets. */
const FIXED_ERRORS = {
  failed: 'The job has failed.',
  completed: 'The result of the job could not be stored.',
}

interface OutcomeEvent {
  /** Null if the record is not the outcome of a job. */
  readonly outcome: StoredOutcome | null
  /** The record as an end user may read it. */
  readonly redacted: RecordEvent
}

export class RecordEvent {
  readonly offset: number
  /** The record's key as text. Null if the record has no key, or the key is not UTF-8. */
  readonly key: string | null
  readonly size: number
  readonly #topicPartition: TopicIdPartition
  readonly #record: RecordView
  #text: string | null = null
  #outcome: OutcomeEvent | null = null

  constructor(topicPartition: TopicIdPartition, record: RecordView) {
    this.#topicPartition = topicPartition
    this.#record = record
    this.offset = record.offset
    this.key = findKey(record)
    this.size = record.headers.reduce((sum, header) => sum + sizeOf(header), sizeOf(record))
  }

  get isTooLarge(): boolean {
    return this.size > RECORD_BYTES_MAX
  }

  /** The underlying buffer that this record keeps in memory. */
  get buffer(): ArrayBufferLike | undefined {
    return (this.#record.value ?? this.#record.key)?.buffer
  }

  /** The text of the event, without its `id:` line. */
  get text(): string {
    return (this.#text ??= this.#format())
  }

  /** Reads the record as one of a queue's outcome topic. */
  asOutcome(): OutcomeEvent {
    return (this.#outcome ??= this.#readOutcome())
  }

  #readOutcome(): OutcomeEvent {
    const { offset, timestamp, key, value, headers } = this.#record
    const stored = this.isTooLarge ? null : parseOutcome(value)
    if (stored === null) return { outcome: null, redacted: this }
    // The result and the progress are dropped, because the event stays in memory.
    const outcome = { ...stored, result: undefined, progress: undefined }
    if (!('error' in stored)) return { outcome, redacted: this }
    const { userError, ...rest } = stored
    const text = writeJson({ ...rest, error: userError ?? FIXED_ERRORS[stored.state] })
    const record = { offset, timestamp, key, value: new TextEncoder().encode(text), headers }
    return { outcome, redacted: new RecordEvent(this.#topicPartition, record) }
  }

  #format(): string {
    const { topic, partition } = this.#topicPartition
    const { offset, timestamp, key, value } = this.#record
    if (this.isTooLarge)
      return formatNotice('reset', {
        reason: 'record-too-large',
        topic,
        partition,
        from: offset,
        to: offset + 1,
      })
    const headers = this.#record.headers.map((header) => ({
      key: header.key,
      ...field('value', header.value),
    }))
    const data = {
      topic,
      partition,
      offset,
      timestamp,
      ...(this.key === null ? field('key', key) : { key: this.key }),
      ...field('value', value),
      headers,
    }
    return `data: ${JSON.stringify(data)}\n\n`
  }
}

export type NoticeType = 'ready' | 'waiting' | 'reset' | 'end'

export function formatNotice(type: NoticeType, data: object): string {
  return `event: ${type}\ndata: ${JSON.stringify(data)}\n\n`
}

/** Decodes UTF-8. Returns null if the bytes are not valid UTF-8. */
export function findText(bytes: Uint8Array): string | null {
  const text = decoder.decode(bytes)
  if (!text.includes('\ufffd')) return text
  // The text has the replacement character U+FFFD. Either the decoder put it in place of invalid bytes, or the input
  // really contains it. A real U+FFFD starts with the byte 0xEF, so input without that byte must be invalid. Returning
  // here avoids the strict decoder's slow exception.
  if (!bytes.includes(0xef)) return null
  try {
    return strictDecoder.decode(bytes)
  } catch {
    return null
  }
}

function findKey(record: RecordView): string | null {
  const text = record.key && findText(record.key)
  if (text?.startsWith('"') !== true) return text
  const format = record.headers.findLast(({ key }) => key === JSON_KEY_HEADER.key)?.value
  try {
    return format && findText(format) === 'json' ? (JSON.parse(text) as string) : text
  } catch {
    return text
  }
}

function sizeOf({
  key,
  value,
}: {
  readonly key: string | Uint8Array | null
  readonly value: Uint8Array | null
}): number {
  return ITEM_BYTES + (key?.length ?? 0) + (value?.length ?? 0)
}

function field(name: string, bytes: Uint8Array | null): Record<string, string | null> {
  const text = bytes && findText(bytes)
  if (bytes === null || text !== null) return { [name]: text }
  return { [`${name}Base64`]: toBase64(bytes) }
}
