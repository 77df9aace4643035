/** Finds the schemas that records depend on. Pure. */
import { contextOf, inContext } from './subject-contexts.ts'

interface Place {
  readonly subject: string
  readonly version: number
}

/** The size of a value's prefix: a zero byte, then the schema ID as an int32. */
const PREFIX_BYTES = 5

/** The schema ID that a key or value starts with, or 0. Other binary data can be mistaken for an ID. */
export function schemaIdIn(bytes: Uint8Array | null): number {
  if (bytes === null || bytes.length < PREFIX_BYTES || bytes[0] !== 0) return 0
  return (bytes[1]! << 24) | (bytes[2]! << 16) | (bytes[3]! << 8) | bytes[4]!
}

/** Returns the selected versions, and the versions that they reference directly or indirectly. */
export function withReferences<Version extends Place & { readonly references: readonly Place[] }>(
  all: readonly Version[],
  isSelected: (version: Version) => boolean,
): Version[] {
  const index = new Map(all.map((one) => [versionIdOf(one), one]))
  const found = new Set(all.filter(isSelected))
  for (const { subject: own, references } of found)
    for (const { subject, version } of references) {
      const referenced = index.get(versionIdOf({ subject: inContext(subject, contextOf(own)), version }))
      if (referenced !== undefined) found.add(referenced)
    }
  return [...found]
}

export function versionIdOf({ subject, version }: Place): string {
  return `${version} ${subject}`
}
