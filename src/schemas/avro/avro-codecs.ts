/** Avro for clients. */
import type { FormatCodecs } from '../core/format.ts'
import { avroDecoder } from './avro-decoder.ts'
import { avroEncoder } from './avro-encoder.ts'
import { parseAvro } from './avro-schema.ts'
import { decimalScale, fromDecimal, toDecimal } from './avro-values.ts'
import { fromBytes, toBytes } from '../core/values.ts'

/** Confluent's serializers write the schema `"bytes"` without a length. */
export const avroCodecs: FormatCodecs = {
  encoder(source, options) {
    const { root } = parseAvro(source)
    if (root.kind !== 'bytes') return avroEncoder(root, options)
    const scale = decimalScale(root, options)
    return (writer, value) =>
      writer.raw(scale === null ? toBytes(value, options) : toDecimal(value, root, scale))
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
