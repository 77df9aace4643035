/**
 * The path that names a record's message within its file:
 *
 *   count: zigzag | index: zigzag …      a count of 0 stands for the first message
 *
 * Serializers disagree on whether the entry type of a map field has an index. It has none in the text, and one in a descriptor.
 */
import { SchemaFault } from '../core/schema-fault.ts'
import type { SchemaSource } from '../core/schema-types.ts'
import type { ValueReader } from '../core/value-reader.ts'
import type { ProtoMessage } from './proto-types.ts'

type Level = readonly ProtoMessage[]
/** Selects the messages that have an index. */
type Numbering = (level: Level) => Level

const IN_TEXT: Numbering = (level) => level.filter(({ isImplicit }) => !isImplicit)
const IN_DESCRIPTOR: Numbering = (level) => level
const WITHOUT_MAPS: Numbering = (level) => level.filter(({ isMapEntry }) => !isMapEntry)
/** The smallest possible Protobuf field tag. If a payload starts with a smaller byte, that byte must be the count of its message indexes. */
const TAG_MIN = 8

export function pathsOf(
  messages: Level,
  source: Pick<SchemaSource, 'messageIndexes'>,
  outer: readonly number[] = [],
): { type: ProtoMessage; path: number[] }[] {
  return (source.messageIndexes === 'text' ? IN_TEXT(messages) : messages).flatMap((type, index) =>
    type.isMapEntry
      ? []
      : [{ type, path: [...outer, index] }, ...pathsOf(type.nested, source, [...outer, index])],
  )
}

/** Whether some message has a different index in the text than in the descriptor. */
export function hasTwoNumberings(messages: Level): boolean {
  const first = messages.findIndex(({ isImplicit }) => isImplicit)
  return (
    (first >= 0 && messages.slice(first).some(({ isMapEntry }) => !isMapEntry)) ||
    messages.some(({ nested }) => hasTwoNumberings(nested))
  )
}

/**
 * Reads the path at the start of a record. `@kafkajs/confluent-schema-registry` writes no path, which means the first message.
 *
 * @returns The candidate messages: first by the schema's own numbering, then by the numberings of other serializers. Never empty.
 */
export function readPath(
  input: ValueReader,
  firstByte: number | undefined,
  messages: Level,
  source: SchemaSource,
): Level {
  const start = input.position
  const count = firstByte !== undefined && firstByte % 2 === 0 ? Number(input.zigzag()) : 0
  const path: number[] = []
  // If the record may lack message indexes, read single bytes instead of varints. The bytes could be message data, and an invalid
  // varint must not cause an error.
  while (path.length < count && input.position < input.end)
    path.push(firstByte! < TAG_MIN ? Number(input.zigzag()) : input.byte() / 2)
  let found = count === 0 ? messages.slice(0, 1) : path.length < count ? [] : follow(messages, path, source)
  if (found.length === 0 && firstByte !== undefined && firstByte >= TAG_MIN) {
    input.position = start
    found = messages.slice(0, 1)
  }
  if (found.length === 0) throw new SchemaFault('', 'the record names a message that the schema lacks')
  return found
}

function follow(messages: Level, path: readonly number[], { messageIndexes }: SchemaSource): Level {
  const walk = (pick: (level: Level, index: number) => ProtoMessage | undefined): Level => {
    let found: ProtoMessage | undefined
    for (const index of path) {
      found = pick(found?.nested ?? messages, index)
      if (found === undefined || found.isMapEntry) return []
    }
    return [found!]
  }
  if (messageIndexes !== 'text')
    return walk((level, index) => (level[index]?.isMapEntry === true ? WITHOUT_MAPS(level) : level)[index])
  const numberings = [IN_TEXT, IN_DESCRIPTOR, WITHOUT_MAPS]
  return [...new Set(numberings.flatMap((numbering) => walk((level, index) => numbering(level)[index])))]
}
