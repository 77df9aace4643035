/** Divides the chunks of an object into pieces of bounded work, without copying them. */

/** The size of one slice. Hashing it blocks the event loop for about 2 ms, and transferring it counts as progress for the call's deadline. */
export const SLICE_BYTES = 1024 * 1024

export function* slices(chunks: readonly Uint8Array[]): Generator<Uint8Array> {
  for (const chunk of chunks)
    for (let position = 0; position < chunk.length; position += SLICE_BYTES)
      yield chunk.subarray(position, position + SLICE_BYTES)
}

/**
 * Allocates uninitialized memory that no other buffer shares. The result is a plain `Uint8Array`, because `slice` of a `Buffer`
 * does not copy.
 */
export function allocate(sizeBytes: number): Uint8Array {
  return new Uint8Array(Buffer.allocUnsafeSlow(sizeBytes).buffer, 0, sizeBytes)
}
