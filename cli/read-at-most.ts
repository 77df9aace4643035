/** Reads a stream up to a size limit, so that a large file named by mistake is not read completely. */
import type { Readable } from 'node:stream'

/** @returns Null if the stream has more than `bytesMax`. It is then destroyed. */
export async function readAtMost(stream: Readable, bytesMax: number): Promise<Buffer | null> {
  const chunks: Buffer[] = []
  let size = 0
  for await (const chunk of stream as AsyncIterable<Buffer>) {
    size += chunk.length
    if (size > bytesMax) return null
    chunks.push(chunk)
  }
  return Buffer.concat(chunks)
}
