/**
 * Turns an application's record into what a batch builder appends. Hot path of the producer: text is encoded into memory
 * that is used again, and one input object serves all records, since the builder copies before it returns.
 */
import { isBytes } from '../../bytes/is-bytes.ts'
import { utf8Size } from '../../bytes/utf8.ts'
import type { RecordHeader, RecordInput } from '../../records/batch-builder.ts'
import { show, isDate } from '../check-options.ts'
import { ClientError, toError } from '../client-error.ts'
import { isConsumedCondition } from '../consumed-conditions.ts'
import type { ForwardedRecord, HeadersInput, ProducerConfig, SendableRecord } from './producer-options.ts'
import type { Payload, Serializer } from '../serde.ts'

/** The initial size of an encoder's text buffer, in bytes. It grows with the largest text seen. */
const SCRATCH_BYTES = 1024

/** Framing of a record without headers: length 5, attributes 1, timestamp 10, offset 5, two lengths 5 each, count 1. */
const FRAMING_BYTES_MAX = 32

/** Largest header framing beside its bytes: two lengths, and a little of the count. */
const HEADER_FRAMING_BYTES_MAX = 15

interface MutableInput {
  key: Uint8Array | null
  value: Uint8Array | null
  timestamp: number
  headers: readonly RecordHeader[] | undefined
}

export class RecordEncoder<K, V> {
  readonly #serializeKey: Serializer<K>
  readonly #serializeValue: Serializer<V>
  readonly #keyText = new TextScratch()
  readonly #valueText = new TextScratch()
  readonly #input: MutableInput = { key: null, value: null, timestamp: 0, headers: undefined }
  /** Bytes that the last encoded record takes in a batch, at most. */
  sizeMax = 0

  constructor({
    serializeKey,
    serializeValue,
  }: Pick<ProducerConfig<K, V>, 'serializeKey' | 'serializeValue'>) {
    this.#serializeKey = serializeKey
    this.#serializeValue = serializeValue
  }

  /**
   * @returns Valid until the next call.
   * @throws {ClientError} `CLIENT_BAD_FORMAT`, `CLIENT_BAD_ARGUMENT`.
   */
  encode(record: SendableRecord<K, V>, nowMs: number): RecordInput {
    const input = this.#input
    const { key, value, headers, timestamp } = record
    const keyBytes =
      key === undefined || key === null
        ? null
        : this.#bytes(record, 'key', this.#serializeKey, key, this.#keyText)
    const valueBytes =
      value === undefined || value === null
        ? null
        : this.#bytes(record, 'value', this.#serializeValue, value, this.#valueText)
    input.key = keyBytes
    input.value = valueBytes
    input.timestamp =
      typeof timestamp === 'object' && isDate(timestamp) ? timestamp.getTime() : (timestamp ?? nowMs)
    this.sizeMax = FRAMING_BYTES_MAX + (keyBytes?.length ?? 0) + (valueBytes?.length ?? 0)
    input.headers = headers === undefined ? undefined : this.#headers(record, headers)
    return input
  }

  #bytes<T>(
    record: SendableRecord<K, V>,
    part: string,
    serialize: Serializer<T>,
    value: T,
    scratch: TextScratch,
  ): Uint8Array | null {
    let payload: Payload
    try {
      payload = serialize(value)
    } catch (thrown) {
      const message = `Cannot serialize the ${part} of a record to '${record.topic}': ${toError(thrown).message}`
      throw new ClientError('CLIENT_BAD_FORMAT', message, { cause: thrown })
    }
    return payloadBytes(payload, part, record.topic, scratch)
  }

  #headers(
    record: SendableRecord<K, V>,
    headers: HeadersInput | ForwardedRecord['headers'],
  ): readonly RecordHeader[] {
    return headerPairs(headers, record.topic).map(([key, payload]) => {
      const value = payloadBytes(payload, `header '${key}'`, record.topic, new TextScratch())
      this.sizeMax += HEADER_FRAMING_BYTES_MAX + utf8Size(key) + (value?.length ?? 0)
      return { key, value }
    })
  }
}

const encoder = new TextEncoder()

/** A UTF-16 unit takes at most three bytes of UTF-8. */
const BYTES_PER_UNIT_MAX = 3

/** Memory for one text at a time. */
class TextScratch {
  #bytes = new Uint8Array(0)

  encode(text: string): Uint8Array {
    const sizeMax = text.length * BYTES_PER_UNIT_MAX
    if (sizeMax > this.#bytes.length) this.#bytes = new Uint8Array(Math.max(SCRATCH_BYTES, 2 * sizeMax))
    // Not measured first and then written: 100 characters take 60 ns this way and 230 ns that way (Node 20).
    const { written } = encoder.encodeInto(text, this.#bytes)
    return this.#bytes.subarray(0, written)
  }
}

function payloadBytes(
  payload: Payload,
  part: string,
  topic: string,
  scratch: TextScratch,
): Uint8Array | null {
  if (typeof payload === 'string') return scratch.encode(payload)
  if (payload === null || payload === undefined) return null
  if (isBytes(payload)) return payload
  const remedy = part.startsWith('header')
    ? 'convert it, for example with String()'
    : 'give the producer a serializer for other types'
  throw new ClientError(
    'CLIENT_BAD_ARGUMENT',
    `Cannot send the ${part} of a record to '${topic}': it is of type ${typeof payload}, expected text, a Uint8Array or null; ${remedy}`,
  )
}

/** @throws {ClientError} `CLIENT_BAD_ARGUMENT`. */
export function headerPairs(
  headers: HeadersInput | ForwardedRecord['headers'],
  topic: string,
): readonly (readonly [string, Payload])[] {
  if (typeof headers === 'object') {
    const pairs = isIterable(headers) ? [...headers].flatMap(toPairs) : Object.entries(headers)
    if (pairs.every(isPair)) return pairs
  }
  throw new ClientError(
    'CLIENT_BAD_ARGUMENT',
    `Cannot send a record to '${topic}': its headers are ${show(headers)}, expected an object such as { kind: 'order' }, pairs of key and value, or the headers of a consumed record`,
  )
}

function toPairs(header: unknown): unknown[] {
  if (typeof header !== 'object' || header === null || !('key' in header && 'value' in header))
    return [header]
  return isConsumedCondition(header) ? [] : [[header.key, header.value]]
}

function isPair(pair: unknown): pair is readonly [string, Payload] {
  return Array.isArray(pair) && typeof pair[0] === 'string'
}

function isIterable(headers: object): headers is Iterable<unknown> {
  return Symbol.iterator in headers
}
