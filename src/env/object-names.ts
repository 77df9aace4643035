/** What all object store adapters share: URLs, valid keys, the default deadline and the form of errors. */
import { ObjectStoreError, type ObjectStoreErrorCode } from './object-store.ts'

export const STORE_TIMEOUT_MS_DEFAULT = 30_000

/** `url` has no slash at its end. `prefix` is empty or ends with one. */
export type StoreLocation =
  | { readonly kind: 's3'; readonly url: string; readonly bucket: string; readonly prefix: string }
  | { readonly kind: 'file'; readonly url: string }

/** @throws {ObjectStoreError} `STORE_INVALID_URL`. The message omits the URL, which might hold a password. */
export function parseStoreUrl(text: string): StoreLocation {
  const invalid = (cause: string): ObjectStoreError =>
    new ObjectStoreError(
      'STORE_INVALID_URL',
      `Cannot open the object store: ${cause}. Use s3://bucket/prefix or file:///directory`,
    )
  let end = text.length
  while (text[end - 1] === '/') end--
  const url = text.slice(0, end)
  if (url.startsWith('file:///')) {
    if (/[?#\p{Cc}]/u.test(url)) throw invalid('the directory contains "?", "#" or a control character')
    return { kind: 'file', url }
  }
  if (!url.startsWith('s3://')) throw invalid('its URL names neither a bucket nor an absolute directory')
  const [bucket = '', ...parts] = url.slice('s3://'.length).split('/')
  if (!/^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$/.test(bucket))
    throw invalid('a bucket name has 3 to 63 lowercase letters, digits, dots and hyphens')
  if (!parts.every(isValidName))
    throw invalid('each part of the prefix must consist of letters, digits, ".", "_" and "-"')
  return { kind: 's3', url, bucket, prefix: parts.map((part) => `${part}/`).join('') }
}

/** Whether a name is valid as one path component of a key. Listings omit objects with other names, which Millrace did not write. */
export function isValidName(name: string): boolean {
  return /^[A-Za-z0-9._-]+$/.test(name) && name !== '.' && name !== '..'
}

/**
 * Validates a key. Keys may come from stored manifests, and must not point outside the store. @throws {ObjectStoreError}
 * `STORE_INVALID_URL`
 */
export function checkKey(url: string, key: string): void {
  if (key.split('/').every(isValidName)) return
  throw new ObjectStoreError('STORE_INVALID_URL', `Cannot use ${JSON.stringify(key)} in ${url}: invalid key`)
}

/** @throws {ObjectStoreError} `STORE_INVALID_URL` */
export function checkDirectory(url: string, directory: string): void {
  if (directory !== '') checkKey(url, directory.endsWith('/') ? directory.slice(0, -1) : `${directory}/`)
}

/** @param action - Such as `write s3://bucket/key`. */
export function storeError(
  code: ObjectStoreErrorCode,
  action: string,
  reason: string,
  cause?: unknown,
): ObjectStoreError {
  return new ObjectStoreError(code, `Cannot ${action}: ${reason}`, cause === undefined ? {} : { cause })
}

export function describeRemoval(url: string, keys: readonly string[]): string {
  return keys.length === 1 ? `remove ${url}/${keys[0]}` : `remove ${keys.length} objects from ${url}`
}
