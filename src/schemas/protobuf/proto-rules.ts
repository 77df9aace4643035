/**
 * The registry's rules for Protobuf. Stored text keeps its comments, but they do not affect a schema's identity, because a
 * descriptor has none.
 */
import type { FormatRules } from '../core/format.ts'
import { SchemaFault } from '../core/schema-fault.ts'
import { hasTwoNumberings } from './message-indexes.ts'
import { compareProto } from './proto-compatibility.ts'
import { printProto } from './proto-printer.ts'
import { parseProtoSchema, type ProtoSchema } from './proto-schema.ts'

export const protoRules: FormatRules<ProtoSchema> = {
  parse: parseProtoSchema,
  check({ file }) {
    const parts = [file.message_type, file.enum_type, file.service, file.extension, file.dependency]
    if (parts.every((part) => part.length === 0)) throw new SchemaFault('', 'it declares nothing')
  },
  print: (schema, normalizes) => (normalizes ? printProto(schema, true) : schema.text),
  identify: printProto,
  identifyFormerly(schema, source) {
    // The old schema identity, from before `millrace.version` 4, differs from the current one only for schemas with custom
    // options or defaults.
    if (!/[(]|default/.test(schema.text)) return null
    const former = parseProtoSchema(source, true)
    return (normalizes) => printProto(former, normalizes, true)
  },
  traits: ({ messages, countsMapEntries }) => ({
    hasTwoNumberings: countsMapEntries !== true && hasTwoNumberings(messages),
  }),
  compare: compareProto,
}
