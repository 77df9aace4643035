/**
 * The object store port: immutable objects under one prefix of a bucket or directory.
 *
 * Keys are relative to that prefix. They are non-empty parts of `[A-Za-z0-9._-]` joined by `/`; no part is `.` or `..`, and no key
 * is a directory of another. Every call has a deadline and rejects only with `ObjectStoreError`. A write that fails may still
 * take effect, even later.
 */

export interface ObjectStore {
  /** `s3://bucket/prefix` or `file:///directory`, for messages. */
  readonly url: string
  /**
   * Stores an object atomically and durably. The store checks the bytes that it receives.
   *
   * @param chunks - At most 5 GB in total. Borrowed until the call settles.
   * @throws `OBJECT_EXISTS` with `ifAbsent`, also if an earlier attempt of this same call wrote the object.
   */
  put(key: string, chunks: readonly Uint8Array[], options?: { readonly ifAbsent?: boolean }): Promise<void>
  /** @returns Fewer bytes than the range, or none, only if the object ends earlier. @throws `OBJECT_NOT_FOUND` */
  get(key: string, range?: ByteRange): Promise<Uint8Array>
  /**
   * The objects and subdirectories directly in a directory, in ascending order of their names. A subdirectory exists while it
   * holds an object, and its name ends with `/`.
   *
   * @param directory - Empty for the root, otherwise ends with `/`.
   * @param startAfter - Only names above it are listed. It need not exist.
   */
  list(directory: string, startAfter?: string): AsyncIterable<ListedObject>
  /** Removes any number of objects, in no particular order. Missing ones are ignored. */
  remove(keys: readonly string[]): Promise<void>
  /** Fails the calls in progress and releases connections. */
  close(): void
}

export interface ByteRange {
  readonly position: number
  /** At least 1. */
  readonly length: number
}

export interface ListedObject {
  /** Relative to the listed directory. */
  readonly name: string
  /** 0 for a subdirectory. */
  readonly sizeBytes: number
}

export interface ObjectStoreOptions {
  /** `s3://bucket/prefix` or `file:///directory`. */
  readonly url: string
  /** How long a call may make no progress. */
  readonly timeoutMs?: number | undefined
  /** The remaining options are for S3. Absent ones come from the SDK's environment variables and files. */
  readonly endpoint?: string | undefined
  readonly region?: string | undefined
  /** Whether the bucket name goes in the URL's path instead of its host name. Default: true if `endpoint` is set. */
  readonly usesPathStyle?: boolean | undefined
  readonly accessKeyId?: string | undefined
  readonly secretAccessKey?: string | undefined
  readonly serverSideEncryption?: 'AES256' | 'aws:kms' | undefined
  readonly kmsKeyId?: string | undefined
}

/** Opens an object store, without any I/O. @throws {ObjectStoreError} `STORE_INVALID_URL` */
export type OpenObjectStore = (options: ObjectStoreOptions) => ObjectStore

export type ObjectStoreErrorCode =
  | 'OBJECT_NOT_FOUND'
  | 'OBJECT_EXISTS'
  /** The content is not what was stored. Raised by readers, not by adapters. */
  | 'OBJECT_CORRUPT'
  | 'STORE_INVALID_URL'
  /** The bucket or directory does not exist. */
  | 'STORE_NOT_FOUND'
  /** Credentials are missing or wrong, or lack a permission. */
  | 'STORE_DENIED'
  /** Any other failure, such as a timeout or throttling. Retry later. */
  | 'STORE_UNAVAILABLE'

/** The message names the operation, the object and the cause, and never a credential. */
export class ObjectStoreError extends Error {
  override readonly name = 'ObjectStoreError'
  readonly code: ObjectStoreErrorCode

  constructor(code: ObjectStoreErrorCode, message: string, options?: { readonly cause?: unknown }) {
    super(message, options)
    this.code = code
  }
}
