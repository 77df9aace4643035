/** Service discovery: each member is a key `name/id` under a lease. */
import { onAbort } from '../../base/on-abort.ts'
import { checkOptions, show, SIGNAL_OPTION, WAIT_OPTIONS } from '../check-options.ts'
import { toError } from '../client-error.ts'
import { checkName, checkTtl, valueBytes } from './key-checks.ts'
import type { KeySession, LeasedKey, LeasedKeyRequest, WireEntry } from './key-session.ts'
import type {
  KeyCallOptions,
  LeaseOptions,
  ObserveOptions,
  Registration,
  ServiceMember,
} from './key-types.ts'
import { textOf } from './lock.ts'

/** A service with its live members, from `client.service(name)`. */
export class Service {
  readonly name: string
  readonly #session: KeySession

  /** @hidden */
  constructor(session: KeySession, name: string) {
    this.#session = session
    this.name = checkName(name)
  }

  /**
   * Becomes a member, until the registration or the client is closed. A process that dies leaves after `ttlMs`.
   *
   * @param value - The text that other clients see, such as this process's address.
   */
  async register(value: string, options: LeaseOptions = {}): Promise<Registration> {
    checkOptions('the options of a registration', options, { ttlMs: true, signal: true })
    const { name } = this
    const request = {
      attempted: `Cannot register with ${show(name)}`,
      name,
      value: valueBytes(name, value),
      ttlMs: checkTtl(options.ttlMs),
      isClaim: false,
      // Wait for earlier releases, because the broker may still have a former lease, and the process must not be listed twice.
      followsReleases: true,
    }
    const member = await this.#session.createLeased({ ...request, signal: options.signal })
    return new KeptRegistration(this.#session, request, member)
  }

  /** The live members, oldest first. */
  async members(options: KeyCallOptions = {}): Promise<ServiceMember[]> {
    checkOptions('the options of members', options, WAIT_OPTIONS)
    return this.#membersOf(await this.#session.children(this.name, options))
  }

  /** Yields the live members now and after each change. A slow reader skips to the latest list. */
  async *observe(options: ObserveOptions = {}): AsyncGenerator<ServiceMember[], void> {
    checkOptions('the options of observe', options, SIGNAL_OPTION)
    let last: string | undefined
    for await (const children of this.#session.observeChildren(this.name, options.signal)) {
      const version = children
        .flatMap(({ key, revision, isClaim }) => (isClaim ? [] : [key, revision]))
        .join()
      if (version !== last) yield this.#membersOf(children)
      last = version
    }
  }

  #membersOf(children: readonly WireEntry[]): ServiceMember[] {
    return children
      .filter(({ isClaim }) => !isClaim)
      .map(({ key, value }) => ({ id: key.slice(this.name.length + 1), value: textOf(value) }))
  }
}

class KeptRegistration implements Registration {
  readonly #session: KeySession
  readonly #request: LeasedKeyRequest
  readonly #closing = new AbortController()
  #member: LeasedKey
  #renewing: Promise<void> | null = null

  constructor(session: KeySession, request: LeasedKeyRequest, member: LeasedKey) {
    this.#session = session
    this.#request = { ...request, signal: this.#closing.signal }
    this.#member = member
    this.#watch()
  }

  get id(): string {
    return this.#member.key.slice(this.#request.name.length + 1)
  }

  async close(): Promise<void> {
    this.#closing.abort()
    await this.#renewing
    await this.#member.lease.revoke()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #isOver(): boolean {
    return this.#closing.signal.aborted || this.#session.isClosed
  }

  #watch(): void {
    const { signal } = this.#member.lease
    const again = (): void => void (this.#renewing = this.#registerAgain())
    if (signal.aborted) again()
    else onAbort(signal, again)
  }

  /**
   * Registers again after the lease was lost. It also retries error responses, such as a full store, because the caller
   * cannot. Never rejects.
   */
  async #registerAgain(): Promise<void> {
    if (this.#isOver()) return
    const { ports, outageLog } = this.#session.link.cluster
    const { lease } = this.#member
    const service = this.#request.name
    ports.logger.warn('Cannot keep a registration; registering again', {
      event: 'client.registration_lost',
      service,
      error: toError(lease.signal.reason),
    })
    lease.release()
    while (!this.#isOver()) {
      try {
        this.#member = await this.#session.createLeased(this.#request)
        this.#watch()
        return
      } catch (error) {
        if (!this.#isOver())
          outageLog.warn('Cannot register again; retrying', {
            event: 'client.registration_retry',
            service,
            error: toError(error),
          })
        await this.#session.pause()
      }
    }
  }
}
