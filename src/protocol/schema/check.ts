/**
 * Checks a message declaration when its module loads, so that a mistake is found before any message is decoded.
 *
 * Field names must be plain identifiers. That rule also makes it safe to compile them into source text.
 */
import { isBytes } from '../../bytes/is-bytes.ts'
import type { Field, Message, Shape } from './fields.ts'
import { wireBytesMin } from './wire-size.ts'
import { hasVersion, isWithin, type VersionRange } from './versions.ts'

const IDENTIFIER = /^[a-zA-Z][a-zA-Z0-9]*$/
/** The highest version that a declaration may have. Versions are int16 on the wire, but a higher number is surely a typo. */
const VERSION_MAX = 255

/** The first tag number for Millrace's extension fields. Kafka numbers its tags from 0, and skips unknown tags (KIP-482). */
export const OWN_TAG_FIRST = 30

/** @throws {SyntaxError} naming the message, the field and the rule that it breaks. */
export function checkMessage(message: Message): void {
  const { name, versions, flexible } = message
  if (!IDENTIFIER.test(name)) refuse(name, '', 'its name is not a plain identifier')
  if (versions.first > versions.last || versions.last > VERSION_MAX)
    refuse(name, '', 'its versions are not a closed range')
  if (!isWithin(flexible, versions)) refuse(name, '', 'it is flexible outside its versions')
  if (flexible.first <= flexible.last && flexible.last < versions.last) {
    refuse(name, '', 'it stops being flexible')
  }
  checkShape(message, message.shape, versions, '', false)
}

/** @param isTagged - Whether the struct is, or is in, a tagged field. */
function checkShape(
  message: Message,
  shape: Shape,
  versions: VersionRange,
  path: string,
  isTagged: boolean,
): void {
  const tags: number[] = []
  for (const [key, field] of Object.entries(shape)) {
    const here = path === '' ? key : `${path}.${key}`
    if (!IDENTIFIER.test(key) || key in Object.prototype)
      refuse(message.name, here, 'its name is not a plain identifier')
    const own = {
      first: Math.max(field.versions.first, versions.first),
      last: Math.min(field.versions.last, versions.last),
    }
    if (own.first > own.last || !isWithin(field.versions, { ...versions, first: 0 })) {
      refuse(message.name, here, 'it is in no version, or in versions that its parent does not have')
    }
    if (!isWithin(field.nullable, { first: 0, last: versions.last }))
      refuse(message.name, here, 'it is nullable in versions that do not exist')
    if (field.tag !== null) {
      tags.push(field.tag)
      if (!isWithin(own, message.flexible))
        refuse(message.name, here, 'it is tagged in versions that are not flexible')
    }
    checkFallback(message, field, here)
    checkContent(message, field, own, here, isTagged || field.tag !== null)
  }
  tags.sort((a, b) => a - b)
  const kafkasCount = tags.filter((tag) => tag < OWN_TAG_FIRST).length
  tags.forEach((tag, index) => {
    if (tag !== (index < kafkasCount ? index : OWN_TAG_FIRST + index - kafkasCount))
      refuse(message.name, path, `its tags are not unique and contiguous: ${tags.join(', ')}`)
  })
}

function checkContent(
  message: Message,
  field: Field,
  versions: VersionRange,
  path: string,
  isTagged: boolean,
): void {
  // Reject a `records` field inside a tagged field. Records are sent as separate buffers, but a tagged field must be written as
  // one buffer after its size.
  if (field.kind === 'records' && isTagged) refuse(message.name, path, 'its records are in a tagged field')
  if (field.shape !== null) {
    checkShape(message, field.shape, versions, path, isTagged)
  }
  if (field.items !== null) {
    const { items } = field
    if (items.kind === 'array') refuse(message.name, path, 'it is an array of arrays')
    if (
      items.tag !== null ||
      items.omissible ||
      items.nullable.last >= 0 ||
      items.versions.last !== Infinity
    ) {
      refuse(message.name, path, 'its items have options, which belong to the array')
    }
    checkContent(message, items, versions, path, isTagged)
    for (let version = versions.first; version <= versions.last; version++) {
      // Reject an array whose items can take zero bytes. The decoder checks an array's count against the remaining bytes, and
      // that check would allow two billion such items.
      if (wireBytesMin(items, version, hasVersion(message.flexible, version)) === 0) {
        refuse(message.name, path, `its items take no bytes in version ${version}`)
      }
    }
  }
}

function checkFallback(message: Message, field: Field, path: string): void {
  const { kind, fallback } = field
  if (fallback === null) {
    if (field.nullable.last < 0 && kind !== 'int64Bound')
      refuse(message.name, path, 'its fallback is null, which it cannot be')
    return
  }
  const fits =
    kind === 'struct'
      ? fallback === undefined
      : kind === 'array'
        ? Array.isArray(fallback) && fallback.length === 0
        : kind === 'bytes' || kind === 'records'
          ? isBytes(fallback) && fallback.length === 0
          : kind === 'bool'
            ? typeof fallback === 'boolean'
            : kind === 'string' || kind === 'uuid'
              ? typeof fallback === 'string'
              : typeof fallback === 'number' && Number.isFinite(fallback)
  if (!fits) refuse(message.name, path, `its fallback does not fit ${kind}`)
}

function refuse(message: string, path: string, reason: string): never {
  throw new SyntaxError(`Cannot declare ${message}${path === '' ? '' : ` with ${path}`}: ${reason}`)
}
