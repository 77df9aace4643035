/** Reads a small document from an `https:`, `http:` or `file:` URL. Redirects are not followed. */
import { createReadStream } from 'node:fs'

const TIMEOUT_MS = 5000
const BYTES_MAX = 1024 * 1024

export async function readUrl(url: string): Promise<string> {
  const chunks: Uint8Array[] = []
  let size = 0
  for await (const chunk of await open(new URL(url), AbortSignal.timeout(TIMEOUT_MS))) {
    size += chunk.length
    if (size > BYTES_MAX) throw new Error(`the document is larger than ${BYTES_MAX} bytes`)
    chunks.push(chunk)
  }
  return Buffer.concat(chunks).toString()
}

async function open(url: URL, signal: AbortSignal): Promise<AsyncIterable<Uint8Array>> {
  if (url.protocol === 'file:') return createReadStream(url, { signal })
  const response = await fetch(url, { signal, redirect: 'manual' }).catch((error: unknown) => {
    // Throw the cause if there is one, because the outer message is always "fetch failed".
    throw error instanceof Error && error.cause instanceof Error ? error.cause : error
  })
  if (response.status === 200 && response.body !== null) return response.body
  await response.body?.cancel()
  throw new Error(`HTTP status ${response.status}`)
}
