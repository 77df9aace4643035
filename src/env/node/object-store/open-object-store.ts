/** Chooses the object store adapter for a URL. */
import { parseStoreUrl, STORE_TIMEOUT_MS_DEFAULT } from '../../object-names.ts'
import type { ObjectStore, ObjectStoreOptions } from '../../object-store.ts'
import { DirectoryObjectStore } from './directory-object-store.ts'
import { S3ObjectStore } from './s3-object-store.ts'
import { StoreCalls, type StorePorts } from './store-calls.ts'

/** Does no I/O. @throws {ObjectStoreError} `STORE_INVALID_URL` */
export function openObjectStore(ports: StorePorts, options: ObjectStoreOptions): ObjectStore {
  const location = parseStoreUrl(options.url)
  const calls = new StoreCalls(ports.clock, options.timeoutMs ?? STORE_TIMEOUT_MS_DEFAULT)
  return location.kind === 'file'
    ? new DirectoryObjectStore(ports, calls, location.url)
    : new S3ObjectStore(ports, calls, location, options)
}
