/** Checks keys, values and names before they are sent. */
import { isBytes } from '../../bytes/is-bytes.ts'
import { utf8Size } from '../../bytes/utf8.ts'
import {
  KEY_BYTES_MAX,
  LEASE_TTL_MS_MAX,
  LEASE_TTL_MS_MIN,
  VALUE_BYTES_MAX,
} from '../../protocol/key-limits.ts'
import { show } from '../check-options.ts'
import { ClientError } from '../client-error.ts'
import { wholeNumber } from '../client-options.ts'
import { CoordinationError } from './coordination-error.ts'

const DEFAULT_TTL_MS = 15_000
/** The bytes reserved for the slash and ID that follow a lock's or service's name in its keys. */
const SUFFIX_BYTES = 30
/** Matches a lone surrogate. UTF-8 cannot encode one, so two different keys could get the same bytes. */
const LONE_SURROGATE = /\p{Surrogate}/u

const encoder = new TextEncoder()

export function checkPrefix(prefix: string, what = 'prefix', bytesMax = KEY_BYTES_MAX): string {
  if (typeof prefix !== 'string' || LONE_SURROGATE.test(prefix))
    throw badArgument(`Cannot use the ${what} ${show(prefix)}: expected well-formed text`)
  const size = utf8Size(prefix)
  if (size <= bytesMax) return prefix
  const message = `Cannot use the ${what} ${show(prefix)}: it has ${size} bytes, and the limit is ${bytesMax}`
  throw new CoordinationError('TOO_LARGE', message)
}

export function checkKey(key: string, what = 'key', bytesMax = KEY_BYTES_MAX): string {
  if (key === '') throw badArgument(`Cannot use the ${what} "": it is empty`)
  return checkPrefix(key, what, bytesMax)
}

/** Checks the name of a lock, an election or a service. */
export function checkName(name: string): string {
  return checkKey(name, 'name', KEY_BYTES_MAX - SUFFIX_BYTES)
}

export function checkTtl(ttlMs: number | undefined): number {
  return wholeNumber('ttlMs', ttlMs ?? DEFAULT_TTL_MS, LEASE_TTL_MS_MIN, LEASE_TTL_MS_MAX)
}

export function checkRevision(name: string, revision: number): number {
  return wholeNumber(name, revision, 0, Number.MAX_SAFE_INTEGER)
}

/** Converts a key's serialized value to bytes. Bytes are copied, because the request is encoded later and their owner may reuse them. */
export function valueBytes(key: string, payload: unknown): Uint8Array {
  const bytes = typeof payload === 'string' ? encoder.encode(payload) : payload
  if (!isBytes(bytes))
    throw badArgument(
      `Cannot use ${show(payload)} as the value of ${show(key)}: expected text or a Uint8Array`,
    )
  if (bytes.length <= VALUE_BYTES_MAX) return bytes === payload ? new Uint8Array(bytes) : bytes
  const message = `Cannot use the value of ${show(key)}: it has ${bytes.length} bytes, and the limit is ${VALUE_BYTES_MAX}`
  throw new CoordinationError('TOO_LARGE', message)
}

export function badArgument(message: string): ClientError {
  return new ClientError('CLIENT_BAD_ARGUMENT', message)
}
