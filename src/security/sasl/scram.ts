/** The SCRAM variants, their limits and the key derivation that clients and brokers share (RFC 5802, section 3). */
import type { Cryptography, HashName } from '../../env/crypto.ts'
import { toBytes } from './mechanism.ts'

/** A mechanism for which the cluster stores credentials. */
export type ScramMechanism = 'SCRAM-SHA-256' | 'SCRAM-SHA-512'

export interface ScramVariant {
  readonly name: ScramMechanism
  /** Identifies the variant in the credential APIs and the metadata log. */
  readonly code: number
  readonly hash: HashName
}

export const SCRAM: Readonly<Record<ScramMechanism, ScramVariant>> = {
  'SCRAM-SHA-256': { name: 'SCRAM-SHA-256', code: 1, hash: 'SHA-256' },
  'SCRAM-SHA-512': { name: 'SCRAM-SHA-512', code: 2, hash: 'SHA-512' },
}

export const SCRAM_VARIANTS: readonly ScramVariant[] = Object.values(SCRAM)

/** Kafka's limits for stored credentials. The minimum is also the default. */
export const ITERATIONS_MIN = 4096
export const ITERATIONS_MAX = 16_384

export const SALT_LENGTH = 25

export function findScramVariant(code: number): ScramVariant | undefined {
  return SCRAM_VARIANTS.find((variant) => variant.code === code)
}

/** Makes a salt of base-36 digits, like Kafka's tools, so that real salts look like the fake ones that unknown users get. */
export function formatSalt(entropy: ArrayLike<number>): Uint8Array {
  return toBytes(
    Array.from({ length: SALT_LENGTH }, (_, index) => (entropy[index]! % 36).toString(36)).join(''),
  )
}

export interface ScramKeys {
  /** The client key is sufficient to log in, so a broker never stores it. */
  readonly clientKey: Uint8Array
  readonly storedKey: Uint8Array
  readonly serverKey: Uint8Array
}

export async function deriveKeys(
  cryptography: Cryptography,
  hash: HashName,
  saltedPassword: Uint8Array,
): Promise<ScramKeys> {
  const clientKey = await cryptography.hmac(hash, saltedPassword, toBytes('Client Key'))
  return {
    clientKey,
    storedKey: await cryptography.digest(hash, clientKey),
    serverKey: await cryptography.hmac(hash, saltedPassword, toBytes('Server Key')),
  }
}

export function xor(a: Uint8Array, b: Uint8Array): Uint8Array {
  return a.map((byte, index) => byte ^ (b[index] ?? 0))
}
