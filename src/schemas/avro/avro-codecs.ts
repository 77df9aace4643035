/** The Avro encoder and decoder for clients. */
import type { FormatCodecs } from '../core/format.ts'
import { avroDecoder } from './avro-decoder.ts'
import { avroEncoder } from './avro-encoder.ts'
import { parseAvro } from './avro-schema.ts'
import { decimalScale, fromDecimal, toDecimal } from './avro-values.ts'
import { fromBytes, fromExactBase64, toBytes } from '../core/values.ts'
import { parseDecimal } from '../core/exact-number.ts'

/** The top-level schema `"bytes"` is a special case: Confluent's serializers write it without a length prefix. */
export const avroCodecs: FormatCodecs = {
  encoder(source, options) {
    const { root } = parseAvro(source)
    if (root.kind !== 'bytes') return avroEncoder(root, options)
    const scale = decimalScale(root, options)
    if (scale === null) return (writer, value) => writer.raw(toBytes(value, options))
    return (writer, value) => {
      // Also accept a decimal as base64, which is how release 0.2.0 read and printed it.
      const bytes =
        typeof value === 'string' &&
        value.trim() !== '' &&
        parseDecimal(value.trim().replace(/^\+/, '')) === null
          ? fromExactBase64(value)
          : null
      writer.raw(toDecimal(bytes === null ? value : fromDecimal(bytes, scale), root, scale))
    }
  },
  decoder(writer, reader, options) {
    const { root } = parseAvro(writer)
    const scale = decimalScale(root, options)
    if (root.kind === 'bytes')
      return (bytes, start) =>
        scale === null
          ? fromBytes(new Uint8Array(bytes.subarray(start)), options)
          : fromDecimal(bytes.subarray(start), scale)
    return avroDecoder(root, reader === null ? root : parseAvro(reader).root, options)
  },
}
