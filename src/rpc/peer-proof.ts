/**
 * Proves that a node knows the cluster secret without revealing it. The proof is HMAC-SHA-256 (RFC 2104), keyed with
 * the secret, over
 *
 *   role: 'D' for the dialler, 'A' for the acceptor | length of Hello: int32 | Hello | Challenge
 *
 * Both messages are taken as sent. The proof thus covers both nonces, both identities, the cluster, the purpose and the
 * version, and cannot be replayed in another handshake. The role prevents reflecting a proof to its sender. Traffic
 * after the handshake is not covered; only the network or TLS protects it from tampering.
 */
import { hmac } from '@noble/hashes/hmac.js'
import { sha256 } from '@noble/hashes/sha2.js'
import { utf8Size, writeUtf8 } from '../bytes/utf8.ts'

export const PROOF_BYTES = 32

export type ProverRole = 'dialler' | 'acceptor'

const ROLE_BYTES: Readonly<Record<ProverRole, number>> = { dialler: 0x44, acceptor: 0x41 }
const PREFIX_BYTES = 5

/** The HMAC key of a secret: its UTF-8 bytes. */
export function proofKey(secret: string): Uint8Array {
  const size = utf8Size(secret)
  const key = new Uint8Array(size)
  writeUtf8(key, 0, secret, size)
  return key
}

/** Computes a proof. `hello` and `challenge` are the frames as sent. */
export function makeProof(
  key: Uint8Array,
  role: ProverRole,
  hello: Uint8Array,
  challenge: Uint8Array,
): Uint8Array {
  const text = new Uint8Array(PREFIX_BYTES + hello.length + challenge.length)
  text[0] = ROLE_BYTES[role]
  new DataView(text.buffer).setInt32(1, hello.length)
  text.set(hello, PREFIX_BYTES)
  text.set(challenge, PREFIX_BYTES + hello.length)
  return hmac(sha256, key, text)
}

/** Compares two proofs in constant time (docs/development/faults.md X8). */
export function isSameProof(proof: Uint8Array, expected: Uint8Array): boolean {
  if (proof.length !== expected.length) return false
  let difference = 0
  for (let index = 0; index < expected.length; index++) difference |= proof[index]! ^ expected[index]!
  return difference === 0
}
