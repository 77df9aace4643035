/** Divides the chunks of an object into pieces of bounded work, without copying them. */

/** Hashing this much blocks the event loop for about 2 ms. Transferring it counts as progress. */
export const SLICE_BYTES = 1024 * 1024

export function* slices(chunks: readonly Uint8Array[]): Generator<Uint8Array> {
  for (const chunk of chunks)
    for (let position = 0; position < chunk.length; position += SLICE_BYTES)
      yield chunk.subarray(position, position + SLICE_BYTES)
}

/** Not zeroed, not shared with other buffers, and not a `Buffer`, whose `slice` does not copy. */
export function allocate(sizeBytes: number): Uint8Array {
  return new Uint8Array(Buffer.allocUnsafeSlow(sizeBytes).buffer, 0, sizeBytes)
}
