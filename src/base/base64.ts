/** Encodes and decodes bytes as base64 (RFC 4648, with padding) in any runtime. */
import { latin1Of } from './arrays.ts'

export function toBase64(bytes: Uint8Array): string {
  return btoa(latin1Of(bytes))
}

export function fromBase64(text: string): Uint8Array {
  return Uint8Array.from(atob(text), (character) => character.charCodeAt(0))
}
