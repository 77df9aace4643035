/** Protobuf for clients. The payload starts with the path of its message in the file (message-indexes.ts). */
import type { FormatCodecs } from '../core/format.ts'
import { quote, SchemaFault } from '../core/schema-fault.ts'
import { ValueReader } from '../core/value-reader.ts'
import { pathsOf, readPath } from './message-indexes.ts'
import { isMessageOf, readMessage } from './proto-decoder.ts'
import { writeMessage } from './proto-encoder.ts'
import { parseProtoSchema } from './proto-schema.ts'

export const protoCodecs: FormatCodecs = {
  encoder(source, options) {
    const { messages, types } = parseProtoSchema(source)
    const all = pathsOf(messages, source)
    const { message: wanted } = options
    const found =
      wanted === undefined
        ? all[0]
        : (all.find(({ type }) => type.name === wanted) ??
          all.find(({ type }) => type.name.endsWith(`.${wanted}`)))
    if (found === undefined)
      throw new SchemaFault('', `the schema has no message${wanted === undefined ? '' : ` ${quote(wanted)}`}`)
    const prefix = found.path.join() === '0' ? [0] : [found.path.length, ...found.path]
    const style = { ...options, messages: types.messages }
    return (writer, value) => {
      for (const number of prefix) writer.zigzag(number)
      writeMessage(writer, found.type, value, style)
    }
  },

  decoder(writer, reader, options) {
    const { messages } = parseProtoSchema(writer)
    const readers =
      reader &&
      new Map(pathsOf(parseProtoSchema(reader).messages, reader).map(({ type }) => [type.name, type]))
    return (bytes, start) => {
      const input = new ValueReader(bytes, start)
      const named = readPath(input, bytes[start], messages, writer)
      const written =
        (named.length > 1
          ? named.find((one) => isMessageOf(new ValueReader(bytes, input.position), one))
          : undefined) ?? named[0]!
      const type = readers === null ? written : readers.get(written.name)
      if (type === undefined) throw new SchemaFault('', `the reader's schema has no message ${written.name}`)
      return readMessage(input, type, options)
    }
  },
}
