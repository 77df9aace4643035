/**
 * The object storage that all machines of a simulation share: its content, its faults and what tests observe.
 *
 * Every URL exists. An object is kept under its full URL, so nested prefixes overlap as they do in S3. No random value is
 * consumed and no event is scheduled until a store is used, so a run without one is not affected.
 */
import { assert } from '../../base/assert.ts'
import { parseStoreUrl } from '../object-names.ts'

/** Rates are probabilities for each request, 0 to 1. Faults are decided when a request is sent. */
export interface BucketFaults {
  /** The round trip is uniform between these. */
  readonly latencyMsMin: number
  readonly latencyMsMax: number
  /** The transfer rate of each request. The transfer time adds to the latency. */
  readonly bytesPerMs: number
  /** `outage`, `denied` and `missing` fail every request; with `hang` each waits for its deadline. None takes effect. */
  readonly state: 'up' | 'outage' | 'denied' | 'missing' | 'hang'
  /** The probability that a request fails without any effect. */
  readonly errorRate: number
  /** The probability that a request hangs until its deadline, without any effect. */
  readonly hangRate: number
  /**
   * The probability that a put or remove takes effect but reports a failure. Half of such puts with `ifAbsent` fail with
   * `OBJECT_EXISTS`, as a retry would.
   */
  readonly lostReplyRate: number
  /** The probability that a put or remove reports a failure, but takes effect up to `lateMsMax` afterwards. */
  readonly lateWriteRate: number
  readonly lateMsMax: number
  /**
   * The probability that a request fails partway: a get or a page of a listing after the transfer, and a remove after removing
   * some of its objects.
   */
  readonly cutRate: number
}

const NO_FAULTS: BucketFaults = {
  latencyMsMin: 2,
  latencyMsMax: 30,
  bytesPerMs: 100_000,
  state: 'up',
  errorRate: 0,
  hangRate: 0,
  lostReplyRate: 0,
  lateWriteRate: 0,
  lateMsMax: 10_000,
  cutRate: 0,
}

export interface BucketChange {
  readonly kind: 'put' | 'remove'
  /** The name of the machine that sent the request. It may have died since. */
  readonly machine: string
  readonly url: string
  readonly key: string
  /** Null for a remove. */
  readonly bytes: Uint8Array | null
  /** Null if the object did not exist. */
  readonly previous: Uint8Array | null
}

export class SimBucket {
  /** Requests sent, failed ones too; bytes stored and served. A listing counts once for each page. */
  readonly counters = { puts: 0, gets: 0, lists: 0, removes: 0, failures: 0, putBytes: 0, getBytes: 0 }
  /** Called when a machine's put or remove has taken effect. Throwing fails the run. */
  readonly observers: ((change: BucketChange) => void)[] = []
  readonly #objects = new Map<string, Uint8Array>()
  readonly #machineFaults = new Map<string, Partial<BucketFaults>>()
  #faults = NO_FAULTS

  /**
   * Changes the given faults and keeps the others. Faults that are set for one machine survive its restarts, and override the
   * global ones.
   */
  setFaults(faults: Partial<BucketFaults>, machine?: string): void {
    if (machine === undefined) this.#faults = { ...this.#faults, ...faults }
    else this.#machineFaults.set(machine, { ...this.#machineFaults.get(machine), ...faults })
  }

  /** Clears the faults of one machine, or all faults. Requests in flight keep theirs. */
  heal(machine?: string): void {
    if (machine !== undefined) {
      this.#machineFaults.delete(machine)
      return
    }
    this.#faults = NO_FAULTS
    this.#machineFaults.clear()
  }

  faultsOf(machine: string): BucketFaults {
    return { ...this.#faults, ...this.#machineFaults.get(machine) }
  }

  /** The keys at any depth that start with `prefix`, sorted. */
  keys(url: string, prefix = ''): string[] {
    const root = locate(url, '')
    const start = root + prefix
    const keys: string[] = []
    for (const path of this.#objects.keys()) if (path.startsWith(start)) keys.push(path.slice(root.length))
    return keys.sort()
  }

  /** @returns The stored bytes, not a copy. */
  read(url: string, key: string): Uint8Array | null {
    return this.#objects.get(locate(url, key)) ?? null
  }

  /** Stores an object directly. @param bytes - The bucket takes ownership. */
  write(url: string, key: string, bytes: Uint8Array): void {
    this.#objects.set(locate(url, key), bytes)
  }

  /** Inverts one byte, by default the middle one. */
  corrupt(url: string, key: string, position?: number): void {
    const stored = this.read(url, key)
    assert(stored !== null, `Cannot corrupt ${key}: it does not exist`)
    const bytes = new Uint8Array(stored)
    const at = position ?? bytes.length >>> 1
    assert(at >= 0 && at < bytes.length, `Cannot corrupt ${key}: it has no byte ${at}`)
    bytes[at] = bytes[at]! ^ 0xff
    this.write(url, key, bytes)
  }

  /** @returns Whether the object existed. */
  delete(url: string, key: string): boolean {
    return this.#objects.delete(locate(url, key))
  }

  /** Applies a machine's put or remove, and notifies the observers. @param bytes - Null removes the object. */
  apply(machine: string, url: string, key: string, bytes: Uint8Array | null): void {
    const previous = this.read(url, key)
    if (bytes === null) this.delete(url, key)
    else this.write(url, key, bytes)
    this.counters.putBytes += bytes?.length ?? 0
    const kind = bytes === null ? 'remove' : 'put'
    for (const observe of this.observers) observe({ kind, machine, url, key, bytes, previous })
  }
}

function locate(url: string, key: string): string {
  return `${parseStoreUrl(url).url}/${key}`
}
