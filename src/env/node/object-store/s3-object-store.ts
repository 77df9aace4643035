/** The object store port on S3 and compatible stores: retries, pages and deadlines around the requests of s3-requests.ts. */
import { backoffMs } from '../../../base/backoff.ts'
import { sleep } from '../../../base/wait.ts'
import {
  checkDirectory,
  checkKey,
  describeRemoval,
  isValidName,
  storeError,
  type StoreLocation,
} from '../../object-names.ts'
import type { ByteRange, ListedObject, ObjectStore, ObjectStoreOptions } from '../../object-store.ts'
import { toS3Failure, type S3Target } from './s3-errors.ts'
import type { S3Attempt, S3Checksum, S3Requests } from './s3-requests.ts'
import type { StoreCall, StoreCalls, StorePorts } from './store-calls.ts'

/** The attempts per request, which is enough for throttling and closed idle connections. Callers retry and report longer failures. */
const ATTEMPTS_MAX = 4
const BACKOFF = { initialMs: 50, maxMs: 1000 }
/** The most keys that one DeleteObjects request accepts. */
const REMOVED_KEYS_MAX = 1000
/** Concurrent requests to a store without DeleteObjects. */
const SINGLE_REMOVALS_MAX = 8
/** Uploads from this size on use CRC-32C if the store verifies it, because computing MD5 takes noticeable time. */
const CRC_BYTES_MIN = 2 ** 20
/** The name of the object that probes checksum support. It is not a valid key, so it never appears as an object. */
const PROBE_NAME = '~checksum'
const PROBE_RETRY_MS = 3_600_000

type S3Location = Extract<StoreLocation, { kind: 's3' }>

export class S3ObjectStore implements ObjectStore {
  readonly url: string
  readonly #ports: StorePorts
  readonly #calls: StoreCalls
  readonly #location: S3Location
  readonly #options: ObjectStoreOptions
  readonly #endpoint: string
  #requests: S3Requests | null = null
  #canRemoveMany = true
  #verifiesCrc = Promise.resolve(false)
  #nextProbeMs = -Infinity

  constructor(ports: StorePorts, calls: StoreCalls, location: S3Location, options: ObjectStoreOptions) {
    this.url = location.url
    this.#ports = ports
    this.#calls = calls
    this.#location = location
    this.#options = options
    this.#endpoint = options.endpoint === undefined ? 'S3' : checkEndpoint(this.url, options.endpoint)
  }

  async put(
    key: string,
    chunks: readonly Uint8Array[],
    options: { readonly ifAbsent?: boolean } = {},
  ): Promise<void> {
    checkKey(this.url, key)
    const ifAbsent = options.ifAbsent === true
    const isLarge = chunks.reduce((sum, chunk) => sum + chunk.length, 0) >= CRC_BYTES_MIN
    let checksum: S3Checksum | undefined
    await this.#send(`write ${this.url}/${key}`, async (requests, attempt) => {
      const kind = isLarge && (await this.#probeCrc(requests, attempt)) ? 'crc32c' : 'md5'
      checksum ??= await requests.hash(attempt, chunks, kind)
      await requests.put(attempt, this.#location.prefix + key, { chunks, checksum, ifAbsent })
    })
  }

  async get(key: string, range?: ByteRange): Promise<Uint8Array> {
    checkKey(this.url, key)
    return this.#send(`read ${this.url}/${key}`, (requests, attempt) =>
      requests.get(attempt, this.#location.prefix + key, range),
    )
  }

  async *list(directory: string, startAfter = ''): AsyncIterable<ListedObject> {
    checkDirectory(this.url, directory)
    const prefix = this.#location.prefix + directory
    let token: string | undefined
    do {
      const page = await this.#send(`list ${this.url}/${directory}`, (requests, attempt) =>
        requests.list(attempt, prefix, startAfter, token),
      )
      // Drop names at or below `startAfter`. S3 lists a subdirectory again if its name equals `startAfter`, because the keys
      // inside it sort later.
      yield* page.objects
        .map(({ name, sizeBytes }) => ({ name: name.slice(prefix.length), sizeBytes }))
        .filter(({ name }) => name > startAfter && isValidName(name.replace(/\/$/, '')))
        .sort((a, b) => (a.name < b.name ? -1 : 1))
      token = page.token
    } while (token !== undefined)
  }

  async remove(keys: readonly string[]): Promise<void> {
    for (const key of keys) checkKey(this.url, key)
    const action = describeRemoval(this.url, keys)
    const remaining = keys.map((key) => this.#location.prefix + key)
    while (remaining.length > 0 && this.#canRemoveMany) {
      const page = remaining.slice(-REMOVED_KEYS_MAX)
      if (await this.#send(action, (requests, attempt) => requests.removeMany(attempt, page)))
        remaining.length -= page.length
      else this.#canRemoveMany = false
    }
    while (remaining.length > 0) {
      const removeOne = (key: string): Promise<void> =>
        this.#send(action, (requests, attempt) => requests.removeOne(attempt, key))
      await Promise.all(remaining.splice(-SINGLE_REMOVALS_MAX).map(removeOne))
    }
  }

  close(): void {
    this.#calls.close()
    this.#requests?.session.close()
  }

  /**
   * Finds out whether the store verifies CRC-32C. Concurrent uploads share one probe. Without a clear result they use MD5, which
   * every store accepts, until the next probe.
   */
  #probeCrc(requests: S3Requests, attempt: S3Attempt): Promise<boolean> {
    const { clock } = this.#ports
    if (clock.monotonicMs() < this.#nextProbeMs) return this.#verifiesCrc
    this.#nextProbeMs = Infinity
    const timeout = new AbortController()
    const cancel = clock.after(this.#calls.timeoutMs / 2, () => timeout.abort())
    const abortSignal = AbortSignal.any([attempt.abortSignal, timeout.signal])
    this.#verifiesCrc = requests
      .verifiesCrc({ ...attempt, abortSignal }, this.#location.prefix + PROBE_NAME)
      .catch(() => {
        this.#nextProbeMs = clock.monotonicMs() + PROBE_RETRY_MS
        return false
      })
      .finally(cancel)
    return this.#verifiesCrc
  }

  async #send<T>(action: string, send: (requests: S3Requests, attempt: S3Attempt) => Promise<T>): Promise<T> {
    const requests = this.#requests ?? (await this.#load(action))
    return this.#calls.run(action, async (call) => {
      for (let attemptCount = 1; ; attemptCount++) {
        try {
          return await this.#attempt(call, requests, send)
        } catch (error) {
          const { code, message, isTransient } = toS3Failure(error, this.#target(requests))
          if (!isTransient || attemptCount === ATTEMPTS_MAX || call.signal.aborted)
            throw storeError(code, action, message)
        }
        const { clock, random } = this.#ports
        call.progress()
        await sleep(clock, backoffMs(BACKOFF, attemptCount, random))
      }
    })
  }

  async #attempt<T>(
    call: StoreCall,
    requests: S3Requests,
    send: (requests: S3Requests, attempt: S3Attempt) => Promise<T>,
  ): Promise<T> {
    call.signal.throwIfAborted()
    call.waitingFor = 'credentials. Check the AWS profile or role, or set an access key ID and a secret key'
    const client = await requests.session.client(call.signal)
    call.signal.throwIfAborted()
    call.waitingFor = `${this.#endpoint}. Check the endpoint and the network`
    const controller = new AbortController()
    const abort = (): void => controller.abort()
    call.signal.addEventListener('abort', abort)
    try {
      const target = this.#target(requests)
      return await send(requests, { client, target, abortSignal: controller.signal, progress: call.progress })
    } catch (error) {
      // Abort the request: a store may reject an upload before it has read the body, which would then occupy the connection.
      abort()
      throw error
    } finally {
      call.signal.removeEventListener('abort', abort)
    }
  }

  #target({ session }: S3Requests): S3Target {
    return { bucket: this.#location.bucket, endpoint: this.#endpoint, secrets: session.secrets }
  }

  /** Loads the SDK on first use. That takes a quarter of a second, which a process without a bucket should not pay. */
  async #load(action: string): Promise<S3Requests> {
    const { S3Requests } = await import('./s3-requests.ts').catch((error: unknown) => {
      const reason =
        'the package @aws-sdk/client-s3 cannot be loaded. Install it, and exclude it from bundles'
      throw storeError('STORE_UNAVAILABLE', action, reason, error)
    })
    return (this.#requests ??= new S3Requests(this.#options, this.#calls.timeoutMs))
  }
}

/** @returns The endpoint as messages name it. */
function checkEndpoint(url: string, endpoint: string): string {
  const parsed = URL.canParse(endpoint) ? new URL(endpoint) : null
  if (parsed !== null && /^https?:$/.test(parsed.protocol) && parsed.username + parsed.password === '')
    return parsed.origin
  const reason = 'the endpoint must be an http:// or https:// URL without a user or password'
  throw storeError('STORE_INVALID_URL', `open ${url}`, reason)
}
