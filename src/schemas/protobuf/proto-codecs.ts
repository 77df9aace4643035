/**
 * Protobuf for clients. The payload starts with the path of its message in the file:
 *
 *   count: zigzag | index: zigzag …      a count of 0 stands for the first message
 */
import type { FormatCodecs } from '../core/format.ts'
import { quote, SchemaFault } from '../core/schema-fault.ts'
import { ValueReader } from '../core/value-reader.ts'
import { readMessage } from './proto-decoder.ts'
import { writeMessage } from './proto-encoder.ts'
import { parseProtoSchema } from './proto-schema.ts'
import type { ProtoMessage } from './proto-types.ts'

/** A field's tag is at least this, so a smaller first byte is a count. */
const TAG_MIN = 8

export const protoCodecs: FormatCodecs = {
  encoder(source, options) {
    const all = pathsOf(parseProtoSchema(source).messages, [])
    const { message: wanted } = options
    const found =
      wanted === undefined
        ? all[0]
        : (all.find(({ type }) => type.name === wanted) ??
          all.find(({ type }) => type.name.endsWith(`.${wanted}`)))
    if (found === undefined)
      throw new SchemaFault('', `the schema has no message${wanted === undefined ? '' : ` ${quote(wanted)}`}`)
    const prefix = found.path.join() === '0' ? [0] : [found.path.length, ...found.path]
    return (writer, value) => {
      for (const number of prefix) writer.zigzag(number)
      writeMessage(writer, found.type, value, options)
    }
  },

  decoder(writer, reader, options) {
    const { messages } = parseProtoSchema(writer)
    const readers =
      reader && new Map(pathsOf(parseProtoSchema(reader).messages, []).map(({ type }) => [type.name, type]))
    return (bytes, start) => {
      const input = new ValueReader(bytes, start)
      const written = readPath(input, bytes[start], messages)
      const type = readers === null ? written : readers.get(written.name)
      if (type === undefined) throw new SchemaFault('', `the reader's schema has no message ${written.name}`)
      return readMessage(input, type, options)
    }
  },
}

function pathsOf(
  messages: readonly ProtoMessage[],
  outer: readonly number[],
): { type: ProtoMessage; path: number[] }[] {
  return messages.flatMap((type, index) =>
    type.isMapEntry ? [] : [{ type, path: [...outer, index] }, ...pathsOf(type.nested, [...outer, index])],
  )
}

/** `@kafkajs/confluent-schema-registry` writes no path, and means the first message. */
function readPath(
  input: ValueReader,
  firstByte: number | undefined,
  messages: readonly ProtoMessage[],
): ProtoMessage {
  const start = input.position
  let found = messages[0]
  if (firstByte !== undefined && firstByte % 2 === 0) {
    let level = messages
    for (let left = Number(input.zigzag()); left > 0 && found !== undefined; left--) {
      found =
        input.position < input.end && (firstByte < TAG_MIN || level.length > 0)
          ? pick(level, input, firstByte)
          : undefined
      level = found?.nested ?? []
    }
    if (found === undefined && firstByte >= TAG_MIN) {
      input.position = start
      found = messages[0]
    }
  }
  if (found === undefined) throw new SchemaFault('', 'the record names a message that the schema lacks')
  return found
}

/** Some serializers do not count the entries of maps. */
function pick(
  level: readonly ProtoMessage[],
  input: ValueReader,
  firstByte: number,
): ProtoMessage | undefined {
  // Without a path these bytes are any value, so a failure to read a varint is no error.
  const index = firstByte < TAG_MIN ? Number(input.zigzag()) : input.byte() / 2
  const message = level[index]
  return message?.isMapEntry === true ? level.filter(({ isMapEntry }) => !isMapEntry)[index] : message
}
