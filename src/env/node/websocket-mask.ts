/**
 * Random masking of client frames (RFC 6455 section 5.3). It keeps a proxy from reading record contents as HTTP, so it is
 * needed only where a proxy can see them: on unencrypted connections that leave the machine.
 */
import { randomFillSync } from 'node:crypto'
import type { Socket } from 'node:net'
import { isLoopbackSocket } from './socket-connection.ts'

export const MASK_KEY_BYTES = 4

export function needsRandomMask(socket: Socket): boolean {
  return !('encrypted' in socket) && !isLoopbackSocket(socket)
}

/** Chooses the masking key of a frame that `ws` sends. */
export function fillMaskKey(key: Buffer, socket: Socket | null): void {
  if (socket === null || needsRandomMask(socket)) randomFillSync(key)
  else key.fill(0)
}

/** @returns A random key, followed by a masked copy of the message. */
export function maskRandomly(message: readonly Uint8Array[]): Uint8Array {
  const length = message.reduce((sum, piece) => sum + piece.length, MASK_KEY_BYTES)
  const words = new Int32Array(Math.ceil(length / MASK_KEY_BYTES))
  const bytes = new Uint8Array(words.buffer, 0, length)
  randomFillSync(bytes, 0, MASK_KEY_BYTES)
  let position = MASK_KEY_BYTES
  for (const piece of message) {
    bytes.set(piece, position)
    position += piece.length
  }
  const key = words[0]!
  for (let index = 1; index < words.length; index++) words[index]! ^= key
  return bytes
}
