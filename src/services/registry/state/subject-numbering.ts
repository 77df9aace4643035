/**
 * How the producers and consumers of a subject number nested Protobuf messages: by the schema's text or by its descriptor
 * (message-indexes.ts). Most clients do not ask the registry for the numbering. If a new version used the other numbering, they
 * would confuse one message type with another.
 */
import type { Candidate, RunJob } from './candidate.ts'
import { schemaOf, sourceOf } from './registry-queries.ts'
import type { RegistryState } from './registry-state.ts'
import type { StoredSchema } from './schema-record.ts'

export type Numbering = 'text' | 'descriptor'

/** The most earlier versions that one registration parses. Registrations run one at a time, so each must be brief. */
const PARSES_MAX = 20
const MAP_FIELD = /\bmap\b/

/**
 * Finds how a subject's next version must number its nested Protobuf messages: by text or by descriptor.
 * @returns Null if either numbering will do.
 */
export async function findNumbering(
  state: RegistryState,
  subject: string,
  { source, parsed }: Candidate,
  run: RunJob,
): Promise<Numbering | null> {
  if (source.type !== 'PROTOBUF' || !MAP_FIELD.test(parsed.text)) return null
  let parsesLeft = parsed.hasTwoNumberings === true ? PARSES_MAX : 0
  let fallback: Numbering | null = null
  // Follow the newest version in which numbering Protobuf messages by text and by descriptor gives different results. Deleted
  // versions count, because they may still have clients.
  for (const version of state.versionsOf(subject).toReversed()) {
    const schema = schemaOf(state, version)
    if (schema.type !== 'PROTOBUF') continue
    // The subject uses the text numbering. Keep it only if the two numberings differ for the new schema. Python's serializer
    // sends a descriptor and counts map entries as messages, so its records would be misread under the text numbering.
    if (schema.messageIndexes === 'text') return parsed.hasTwoNumberings === true ? 'text' : null
    // This version was stored below feature level 4, when Protobuf messages were always numbered by descriptor.
    if (schema.isExact !== true && schema.prefersText !== true) fallback = 'descriptor'
    // Do not parse a deleted version that has references, because they may be gone.
    const canParse = schema.unchecked === undefined && (!version.isDeleted || schema.references.length === 0)
    if (!canParse || !MAP_FIELD.test(schema.text) || parsesLeft-- <= 0) continue
    const earlier = await run({
      kind: 'parse',
      source: sourceOf(state, version),
      references: '',
      normalizes: false,
      isNew: false,
    })
    if (earlier.hasTwoNumberings === true) return 'descriptor'
  }
  return fallback
}

export function numberingOf({ messageIndexes }: StoredSchema): Numbering {
  return messageIndexes ?? 'descriptor'
}
