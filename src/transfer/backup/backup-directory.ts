/** The interface to the files of one backup. The CLI implements it for a real disk, with native gzip and SHA-256. */

export type Chunks = AsyncIterable<Buffer> | readonly Buffer[]

export interface BackupDirectory {
  readonly path: string
  /** @param name - Empty for the directory itself. @returns The size of a regular file; null if there is no such entry. */
  stat(name: string): Promise<number | 'directory' | 'other' | null>
  read(name: string): AsyncIterable<Buffer>
  /** Creates the directory if it is missing. @returns Its entries. */
  create(): Promise<string[]>
  /** Creates a file that only its owner can read, and syncs it. Settles only when `chunks` has ended. */
  write(name: string, chunks: Chunks): Promise<void>
  /** Makes the directory and its entries durable. */
  sync(): Promise<void>
  /** Removes what `create` and `write` have created, and nothing else. */
  discard(): Promise<void>
  gzip(chunks: Chunks): AsyncIterable<Buffer>
  /** Decompresses a stream. Corrupt input causes an error whose code starts with `Z_`. */
  gunzip(chunks: Chunks): AsyncIterable<Buffer>
  sha256(): { update(chunk: Buffer): unknown; digest(encoding: 'hex'): string }
}

/** Yields the chunks unchanged, and calls `observe` with each one first. */
export async function* observed(chunks: Chunks, observe: (chunk: Buffer) => unknown): AsyncGenerator<Buffer> {
  for await (const chunk of chunks) {
    observe(chunk)
    yield chunk
  }
}
