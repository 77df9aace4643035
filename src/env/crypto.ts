/**
 * The cryptography port. Node and browsers share one adapter, Web Crypto, which works off the event loop. The simulator
 * has its own, because Web Crypto completes at unpredictable times.
 */

export type HashName = 'SHA-256' | 'SHA-512'

export const HASH_BYTES: Readonly<Record<HashName, number>> = { 'SHA-256': 32, 'SHA-512': 64 }

export interface Cryptography {
  digest(hash: HashName, data: Uint8Array): Promise<Uint8Array>
  hmac(hash: HashName, key: Uint8Array, data: Uint8Array): Promise<Uint8Array>
  /** Returns as many bytes as the hash has. */
  pbkdf2(hash: HashName, password: Uint8Array, salt: Uint8Array, iterations: number): Promise<Uint8Array>
  /** The time taken does not depend on where the two values differ. */
  isEqual(a: Uint8Array, b: Uint8Array): Promise<boolean>
}

export function cryptographyOf(ports: { readonly cryptography?: Cryptography | undefined }): Cryptography {
  return ports.cryptography ?? webCrypto
}

/** False in a page that is served neither over HTTPS nor from localhost. */
export function hasWebCrypto(): boolean {
  return typeof crypto === 'object' && 'subtle' in crypto
}

/** Copies bytes into a plain `ArrayBuffer`, because Web Crypto rejects views of shared memory. */
function copy(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
  return new Uint8Array(bytes)
}

const webCrypto: Cryptography = {
  async digest(hash, data) {
    return new Uint8Array(await crypto.subtle.digest(hash, copy(data)))
  },

  async hmac(hash, key, data) {
    const imported = await crypto.subtle.importKey('raw', copy(key), { name: 'HMAC', hash }, false, ['sign'])
    return new Uint8Array(await crypto.subtle.sign('HMAC', imported, copy(data)))
  },

  async pbkdf2(hash, password, salt, iterations) {
    const key = await crypto.subtle.importKey('raw', copy(password), 'PBKDF2', false, ['deriveBits'])
    const algorithm = { name: 'PBKDF2', hash, salt: copy(salt), iterations }
    return new Uint8Array(await crypto.subtle.deriveBits(algorithm, key, HASH_BYTES[hash] * 8))
  },

  /** HMAC verification is the only constant-time comparison in Web Crypto. */
  async isEqual(a, b) {
    const key = await crypto.subtle.generateKey({ name: 'HMAC', hash: 'SHA-256' }, false, ['sign', 'verify'])
    return crypto.subtle.verify('HMAC', key, await crypto.subtle.sign('HMAC', key, copy(a)), copy(b))
  },
}
