/** The rules of "Updating a Message Type" in Protobuf's language guide, applied to messages of the same name. */
import { pushAll } from '../../base/arrays.ts'
import { Comparison } from '../core/comparison.ts'
import type { Finding } from '../core/format.ts'
import type { ProtoSchema } from './proto-schema.ts'
import { isPackable, type FieldType, type ProtoField, type ProtoMessage } from './proto-types.ts'

/** Types with the same encoding. */
const INTERCHANGEABLE: readonly (readonly string[])[] = [
  ['int32', 'int64', 'uint32', 'uint64', 'bool', 'enum'],
  ['sint32', 'sint64'],
  ['string', 'bytes'],
  ['fixed32', 'sfixed32'],
  ['fixed64', 'sfixed64'],
]

export function compareProto(readerFile: ProtoSchema, writerFile: ProtoSchema): Finding[] {
  const comparison = new Comparison()

  function compareAll(readers: readonly ProtoMessage[], writers: readonly ProtoMessage[]): Finding[] {
    const byName = new Map(readers.map((message) => [message.name, message]))
    return writers.flatMap((writer): Finding[] => {
      const reader = byName.get(writer.name)
      if (writer.isMapEntry) return []
      if (reader !== undefined)
        return [...compare(reader, writer), ...compareAll(reader.nested, writer.nested)]
      return [
        {
          place: writer.name,
          rule: 'MESSAGE_REMOVED',
          detail: 'the writer has this message, and the reader does not',
        },
      ]
    })
  }

  function compare(reader: ProtoMessage, writer: ProtoMessage): Finding[] {
    return comparison.once([reader, writer], reader.name, () => {
      const findings: Finding[] = []
      const oneofs = new Set([...reader.fields.values()].map(({ oneof }) => oneof))
      /** For each oneof of the reader, one of the writer's fields that belongs to it. */
      const members = new Map<string, ProtoField>()
      for (const number of new Set([...writer.fields.keys(), ...reader.fields.keys()])) {
        const [read, written] = [reader.fields.get(number), writer.fields.get(number)]
        const place = `${reader.name}.${(read ?? written)!.name}`
        const add = (rule: string, detail: string): unknown => findings.push({ place, rule, detail })
        comparison.step(place)
        if (read?.isRequired === true && written?.isRequired !== true)
          add('REQUIRED_FIELD_ADDED', `the reader requires field ${number}, and the writer does not`)
        if (written === undefined) continue
        if (read === undefined) {
          if (written.isRequired)
            add('REQUIRED_FIELD_REMOVED', `the writer requires field ${number}, and the reader lacks it`)
          if (written.oneof !== null && oneofs.has(written.oneof))
            add('ONEOF_FIELD_REMOVED', `the reader's oneof ${written.oneof} lacks field ${number}`)
          continue
        }
        if (read.oneof !== null) {
          const other = members.get(read.oneof) ?? written
          members.set(read.oneof, other)
          if (other !== written && (written.oneof === null || written.oneof !== other.oneof))
            add(
              'MULTIPLE_FIELDS_MOVED_TO_ONEOF',
              `the writer may set it together with ${other.name}, and the reader's oneof ${read.oneof} keeps only one`,
            )
        }
        if (read.isRepeated !== written.isRepeated && (isPackable(read.type) || read.isRequired))
          add('FIELD_NUMERIC_LABEL_CHANGED', `field ${number} is repeated on only one side`)
        if (!isSameKind(read.type, written.type))
          add(
            'FIELD_TYPE_CHANGED',
            `the reader's ${describe(read.type)} cannot read the writer's ${describe(written.type)} in field ${number}`,
          )
        else if ('message' in read.type && 'message' in written.type)
          pushAll(findings, compare(read.type.message, written.type.message))
      }
      return findings
    })
  }

  const [readerPackage = '', writerPackage = ''] = [readerFile.file.package, writerFile.file.package]
  if (readerPackage === writerPackage)
    return [...new Set(compareAll(readerFile.messages, writerFile.messages))]
  return [
    {
      place: 'package',
      rule: 'PACKAGE_CHANGED',
      detail: `the reader has "${readerPackage}", and the writer "${writerPackage}"`,
    },
  ]
}

function isSameKind(reader: FieldType, writer: FieldType): boolean {
  if ('message' in reader && 'message' in writer) {
    const isSameType =
      reader.message.name === writer.message.name || (reader.message.isMapEntry && writer.message.isMapEntry)
    return reader.kind === writer.kind && isSameType
  }
  return (
    reader.kind === writer.kind ||
    INTERCHANGEABLE.some((kinds) => kinds.includes(reader.kind) && kinds.includes(writer.kind))
  )
}

function describe(type: FieldType): string {
  return 'message' in type ? `${type.kind} ${type.message.name}` : type.kind
}
