/**
 * The object store port for one incarnation of a simulated process.
 *
 * A request is two events: it reaches the bucket, whether or not its sender is still running, and the reply
 * reaches the sender. Unlike the S3 adapter it never retries, so callers see every fault.
 */
import type { Cancel } from '../clock.ts'
import {
  checkDirectory,
  checkKey,
  describeRemoval,
  isValidName,
  parseStoreUrl,
  STORE_TIMEOUT_MS_DEFAULT,
  storeError,
} from '../object-names.ts'
import {
  ObjectStoreError,
  type ByteRange,
  type ListedObject,
  type ObjectStore,
  type ObjectStoreErrorCode,
  type ObjectStoreOptions,
} from '../object-store.ts'
import type { Prng } from './prng.ts'
import type { BucketFaults, SimBucket } from './sim-bucket.ts'
import type { SimProcess } from './sim-node.ts'

/** The names per page of a listing. It is far below S3's 1,000, so that small listings can also change or fail halfway. */
const PAGE_NAMES_MAX = 50

type Failure = readonly [code: ObjectStoreErrorCode, reason: string]

const REFUSALS: Readonly<Record<BucketFaults['state'], Failure | null>> = {
  up: null,
  hang: null,
  outage: ['STORE_UNAVAILABLE', 'the endpoint is unreachable'],
  denied: ['STORE_DENIED', 'access is denied. Check the credentials and their permissions'],
  missing: ['STORE_NOT_FOUND', 'the bucket does not exist. Create it or correct the URL'],
}
const THROTTLED: Failure = ['STORE_UNAVAILABLE', 'the store answered 503 SlowDown']
const RESET: Failure = ['STORE_UNAVAILABLE', 'the connection was reset']
const EXISTS: Failure = ['OBJECT_EXISTS', 'the object exists']
const CLOSED: Failure = ['STORE_UNAVAILABLE', 'the store is closed']

interface Request<T> {
  readonly kind: 'puts' | 'gets' | 'lists' | 'removes'
  readonly action: string
  readonly sizeBytes: number
  readonly isConditional?: boolean
  /** Executes the request at the bucket. @param isCut - Whether the request is to fail partway (`BucketFaults.cutRate`). */
  serve(isCut: boolean): T | ObjectStoreError
}

export class SimObjectStore implements ObjectStore {
  readonly url: string
  readonly #process: SimProcess
  readonly #machine: string
  readonly #bucket: SimBucket
  readonly #random: Prng
  readonly #timeoutMs: number
  /** For each call in progress, a function that fails it. */
  readonly #calls = new Set<(failure: Failure) => void>()
  #isClosed = false

  constructor(process: SimProcess, random: Prng, options: ObjectStoreOptions) {
    this.url = parseStoreUrl(options.url).url
    this.#process = process
    this.#machine = process.node.name
    this.#bucket = process.node.simulation.bucket
    this.#random = random
    this.#timeoutMs = options.timeoutMs ?? STORE_TIMEOUT_MS_DEFAULT
  }

  async put(
    key: string,
    chunks: readonly Uint8Array[],
    options: { readonly ifAbsent?: boolean } = {},
  ): Promise<void> {
    checkKey(this.url, key)
    const bytes = new Uint8Array(chunks.reduce((sum, chunk) => sum + chunk.length, 0))
    let position = 0
    for (const chunk of chunks) {
      bytes.set(chunk, position)
      position += chunk.length
    }
    const action = `write ${this.url}/${key}`
    const isConditional = options.ifAbsent === true
    const serve = (): ObjectStoreError | null => {
      if (isConditional && this.#bucket.read(this.url, key) !== null)
        return storeError(EXISTS[0], action, EXISTS[1])
      this.#bucket.apply(this.#machine, this.url, key, bytes)
      return null
    }
    await this.#send({ kind: 'puts', action, sizeBytes: bytes.length, isConditional, serve })
  }

  async get(key: string, range?: ByteRange): Promise<Uint8Array> {
    checkKey(this.url, key)
    const action = `read ${this.url}/${key}`
    const find = (): Uint8Array | undefined =>
      this.#bucket.read(this.url, key)?.subarray(range?.position, range && range.position + range.length)
    const serve = (): Uint8Array | ObjectStoreError => {
      const bytes = find()
      if (bytes === undefined) return storeError('OBJECT_NOT_FOUND', action, 'the object does not exist')
      this.#bucket.counters.getBytes += bytes.length
      return new Uint8Array(bytes)
    }
    return this.#send({ kind: 'gets', action, sizeBytes: find()?.length ?? 0, serve })
  }

  async *list(directory: string, startAfter = ''): AsyncIterable<ListedObject> {
    checkDirectory(this.url, directory)
    const action = `list ${this.url}/${directory}`
    let last = startAfter
    for (;;) {
      const serve = (): ListedObject[] => this.#listPage(directory, last)
      const page = await this.#send({ kind: 'lists', action, sizeBytes: 0, serve })
      yield* page
      if (page.length < PAGE_NAMES_MAX) return
      last = page.at(-1)!.name
    }
  }

  async remove(keys: readonly string[]): Promise<void> {
    for (const key of keys) checkKey(this.url, key)
    if (keys.length === 0) return
    const sent = [...keys]
    const serve = (isCut: boolean): void => {
      for (const key of sent)
        if (!isCut || this.#random.chance(0.5)) this.#bucket.apply(this.#machine, this.url, key, null)
    }
    await this.#send({ kind: 'removes', action: describeRemoval(this.url, keys), sizeBytes: 0, serve })
  }

  close(): void {
    this.#isClosed = true
    for (const fail of this.#calls) fail(CLOSED)
  }

  #listPage(directory: string, startAfter: string): ListedObject[] {
    const page: ListedObject[] = []
    let last = startAfter
    for (const key of this.#bucket.keys(this.url, directory)) {
      const slash = key.indexOf('/', directory.length)
      const name = key.slice(directory.length, slash < 0 ? key.length : slash + 1)
      if (name <= last || !isValidName(slash < 0 ? name : name.slice(0, -1))) continue
      last = name
      page.push({ name, sizeBytes: slash < 0 ? this.#bucket.read(this.url, key)!.length : 0 })
      if (page.length === PAGE_NAMES_MAX) break
    }
    return page
  }

  #send<T>(request: Request<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      if (!this.#process.isAlive) return
      const timers: Cancel[] = []
      const settle = (result: T | ObjectStoreError): void => {
        if (!this.#calls.delete(fail)) return
        for (const cancel of timers) cancel()
        if (result instanceof ObjectStoreError) reject(result)
        else resolve(result)
      }
      const fail = ([code, reason]: Failure): void => {
        if (this.#calls.has(fail)) this.#bucket.counters.failures++
        settle(storeError(code, request.action, reason))
      }
      const after = (delayMs: number, task: () => void): void => {
        if (this.#calls.has(fail)) timers.push(this.#process.schedule(delayMs, 'bucket reply', task))
      }
      this.#calls.add(fail)
      if (this.#isClosed) fail(CLOSED)
      else this.#transmit(request, { settle, fail, after })
    })
  }

  #transmit<T>(request: Request<T>, { settle, fail, after }: Caller<T>): void {
    const random = this.#random
    const faults = this.#bucket.faultsOf(this.#machine)
    const isWrite = request.kind === 'puts' || request.kind === 'removes'
    const atBucket = (delayMs: number, task: () => void): Cancel =>
      this.#process.node.simulation.schedule(delayMs, 'bucket request', task, null, this.#machine)
    this.#bucket.counters[request.kind]++

    const latencyMs = random.between(faults.latencyMsMin, Math.max(faults.latencyMsMin, faults.latencyMsMax))
    const hangs = faults.state === 'hang' || random.chance(faults.hangRate)
    // Time out if the request hangs or its latency reaches the deadline. The transfer time does not count, because a transfer is
    // progress.
    if (hangs || latencyMs >= this.#timeoutMs)
      after(this.#timeoutMs, () => fail(['STORE_UNAVAILABLE', `no progress for ${this.#timeoutMs} ms`]))
    if (hangs) return
    const refusal = REFUSALS[faults.state] ?? (random.chance(faults.errorRate) ? THROTTLED : null)
    if (refusal !== null) {
      after(latencyMs, () => fail(refusal))
      return
    }

    const totalMs = latencyMs + request.sizeBytes / faults.bytesPerMs
    if (isWrite && random.chance(faults.lateWriteRate)) {
      atBucket(totalMs + random.between(0, faults.lateMsMax), () => request.serve(false))
      after(totalMs, () => fail(RESET))
      return
    }
    const isCut = request.kind !== 'puts' && random.chance(faults.cutRate)
    const isLost = isWrite && random.chance(faults.lostReplyRate)
    const failure = isLost && request.isConditional === true && random.chance(0.5) ? EXISTS : RESET
    const arrivalMs = random.between(0, totalMs)
    atBucket(arrivalMs, () => {
      const result = request.serve(isCut)
      after(totalMs - arrivalMs, () => (isCut || isLost ? fail(failure) : settle(result)))
    })
  }
}

/** The sender's end of a request. Each of these functions does nothing once the call has settled. */
interface Caller<T> {
  readonly settle: (result: T | ObjectStoreError) => void
  readonly fail: (failure: Failure) => void
  readonly after: (delayMs: number, task: () => void) => void
}
