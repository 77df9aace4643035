/**
 * The bytes of a consumed key, value or header on Node: a `Buffer`, so that `toString()` returns the text.
 *
 * `Buffer.prototype.slice` returns a view, but the client documents `slice()` as the way
 * to copy them out of the fetch response. This class keeps that behaviour.
 */
import { Buffer } from 'node:buffer'

/** `Buffer`, or `Uint8Array` in a project without Node's type declarations. */
export type NodeBytes = typeof globalThis extends {
  Buffer: { isBuffer(value: unknown): value is infer Bytes }
}
  ? Bytes
  : Uint8Array

export class RecordBuffer extends Uint8Array<ArrayBufferLike> {
  // eslint-disable-next-line @typescript-eslint/no-useless-constructor -- the implicit one spreads its arguments, on a hot path
  constructor(buffer: ArrayBufferLike, byteOffset: number, length: number) {
    super(buffer, byteOffset, length)
  }

  override slice(start?: number, end?: number): Uint8Array<ArrayBuffer> {
    const copy = new Uint8Array(super.subarray(start, end))
    return new RecordBuffer(copy.buffer, 0, copy.length) as Uint8Array<ArrayBuffer>
  }

  override subarray(start?: number, end?: number): Uint8Array {
    const { buffer, byteOffset, length } = super.subarray(start, end)
    return new RecordBuffer(buffer, byteOffset, length)
  }
}

// Inherit from `Buffer` by setting the prototype, because `class extends Buffer` would call the deprecated constructor.
Object.setPrototypeOf(RecordBuffer.prototype, Buffer.prototype as Buffer)
// Make `constructor` resolve to `Buffer`, because test frameworks and `console.log` identify a value by its constructor.
Reflect.deleteProperty(RecordBuffer.prototype, 'constructor')
