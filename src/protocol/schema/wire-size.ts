/** Computes the minimum encoded size of a value. The decoder uses it to validate an array's count before it allocates anything. */
import type { Field } from './fields.ts'
import { hasVersion } from './versions.ts'

const SCALAR_BYTES = {
  bool: 1,
  int8: 1,
  int16: 2,
  uint16: 2,
  int32: 4,
  uint32: 4,
  int64: 8,
  int64Bound: 8,
  float64: 8,
  uuid: 16,
} as const

/** The encoded size of a scalar field in bytes; null for other fields. */
export function fixedWireBytes({ kind }: Field): number | null {
  return kind in SCALAR_BYTES ? SCALAR_BYTES[kind as keyof typeof SCALAR_BYTES] : null
}

/** The size of the shortest encoding of `field` in `version`. No value of the field takes fewer bytes. */
export function wireBytesMin(field: Field, version: number, isFlexible: boolean): number {
  switch (field.kind) {
    case 'string':
      return isFlexible ? 1 : 2
    case 'bytes':
    case 'records':
    case 'array':
      return isFlexible ? 1 : 4
    case 'struct': {
      if (hasVersion(field.nullable, version)) return 1
      let size = isFlexible ? 1 : 0
      for (const part of Object.values(field.shape!)) {
        if (part.tag === null && hasVersion(part.versions, version))
          size += wireBytesMin(part, version, isFlexible)
      }
      return size
    }
    default:
      return SCALAR_BYTES[field.kind]
  }
}
