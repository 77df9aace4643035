/** Cryptography that completes in virtual time. The results equal those of Web Crypto. */
import { hmac } from '@noble/hashes/hmac.js'
import { pbkdf2 } from '@noble/hashes/pbkdf2.js'
import { sha256, sha512 } from '@noble/hashes/sha2.js'
import type { Clock } from '../clock.ts'
import { HASH_BYTES, type Cryptography } from '../crypto.ts'

const HASHES = { 'SHA-256': sha256, 'SHA-512': sha512 }
const ITERATIONS_PER_MS = 1000

/** Caches derived keys, because PBKDF2 in JavaScript would dominate a run. The cache affects neither results nor virtual time. */
const derived = new Map<string, Uint8Array>()
const DERIVED_MAX = 1000

export function simCryptography(clock: Clock): Cryptography {
  return {
    digest: (hash, data) => Promise.resolve(HASHES[hash](data)),
    hmac: (hash, key, data) => Promise.resolve(hmac(HASHES[hash], key, data)),
    pbkdf2(hash, password, salt, iterations) {
      const id = [hash, password.join(), salt.join(), iterations].join(' ')
      const key =
        derived.get(id) ?? pbkdf2(HASHES[hash], password, salt, { c: iterations, dkLen: HASH_BYTES[hash] })
      if (derived.size >= DERIVED_MAX) derived.clear()
      derived.set(id, key)
      return new Promise((resolve) => clock.after(iterations / ITERATIONS_PER_MS, () => resolve(key)))
    },
    isEqual: (a, b) => Promise.resolve(a.join() === b.join()),
  }
}
