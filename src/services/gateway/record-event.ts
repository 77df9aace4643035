/**
 * A record as a server-sent event, formatted at most once. Data plane.
 *
 * Invariant: data is one line of JSON, which escapes CR and LF, so a record cannot add a field or an event.
 */
import type { RecordView } from '../../records/record-reader.ts'

/** A compressed batch can hold a record of 100 MiB, which JSON would make up to six times as large. */
const RECORD_BYTES_MAX = 4 * 1024 * 1024
/** Charged for a record and for each header, beside their bytes. */
const ITEM_BYTES = 100
/** A multiple of 3 that fits an argument list. */
const BASE64_SLICE_BYTES = 6144

const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
const strictDecoder = new TextDecoder('utf-8', { ignoreBOM: true, fatal: true })

/**
 * The REST Proxy's JSON format stores a string key with its quotes. With this header, streams see the string. Without it they must
 * not: `"bob"` could be the key of another user than `bob`.
 */
export const JSON_KEY_HEADER = { key: 'millrace-key-format', value: new TextEncoder().encode('json') }

export interface TopicIdPartition {
  readonly topic: string
  readonly topicId: string
  readonly partition: number
}

export class RecordEvent {
  readonly offset: number
  /** Null if it is absent or not UTF-8. */
  readonly key: string | null
  readonly size: number
  readonly #topicPartition: TopicIdPartition
  readonly #record: RecordView
  #text: string | null = null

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

  /** What its bytes keep in memory. */
  get buffer(): ArrayBufferLike | undefined {
    return (this.#record.value ?? this.#record.key)?.buffer
  }

  /** All that follows the line of the ID. */
  get text(): string {
    return (this.#text ??= this.#format())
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

/** Null unless the bytes are valid UTF-8. */
export function findText(bytes: Uint8Array): string | null {
  const text = decoder.decode(bytes)
  if (!text.includes('\ufffd')) return text
  // An exception is slow, and without this byte the replacement character cannot be the writer's own.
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
  let base64 = ''
  for (let position = 0; position < bytes.length; position += BASE64_SLICE_BYTES)
    base64 += btoa(String.fromCharCode(...bytes.subarray(position, position + BASE64_SLICE_BYTES)))
  return { [`${name}Base64`]: base64 }
}
