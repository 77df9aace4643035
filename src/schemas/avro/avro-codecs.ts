/** Avro for clients. */
import type { FormatCodecs } from '../core/format.ts'
import { avroDecoder } from './avro-decoder.ts'
import { avroEncoder } from './avro-encoder.ts'
import { parseAvro } from './avro-schema.ts'
import { fromBytes, toBytes } from '../core/values.ts'

/** Confluent's serializers write the schema `"bytes"` without a length. */
export const avroCodecs: FormatCodecs = {
  encoder(source, options) {
    const { root } = parseAvro(source)
    return root.kind === 'bytes'
      ? (writer, value) => writer.raw(toBytes(value, options))
      : avroEncoder(root, options)
  },
  decoder(writer, reader, options) {
    const { root } = parseAvro(writer)
    if (root.kind === 'bytes')
      return (bytes, start) => fromBytes(new Uint8Array(bytes.subarray(start)), options)
    return avroDecoder(root, reader === null ? root : parseAvro(reader).root, options)
  },
}
