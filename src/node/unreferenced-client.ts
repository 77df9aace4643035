/**
 * Clients of brokers that run inside a test's process (see `keep-process-alive.ts`). An open consumer prefetches forever, and an idle
 * producer has timers, but neither keeps the process alive. Only a pending promise that one of their methods has
 * returned does.
 */
import { within } from '../base/wait.ts'
import { adaptLogger } from '../client/adapt-logger.ts'
import type { LogFields, Logger } from '../env/index.ts'
import { NodeClock } from '../env/node/node-clock.ts'
import { lineLogger, writeToStandardError } from '../env/node/node-logger.ts'
import { Client, type NodeClientOptions } from './client.ts'
import { keepProcessAlive } from './keep-process-alive.ts'

/** The client methods that return a sub-client, such as a producer, whose own methods return promises. */
const PARTS: ReadonlySet<PropertyKey> = new Set([
  'producer',
  'consumer',
  'admin',
  'keys',
  'election',
  'service',
  'jobs',
])

/** How long a closing test broker waits for its clients to flush, commit and leave their groups, in ms. */
const CLIENT_CLOSE_MS = 1_000

/** Options of a test broker's or cluster's `client()`. */
export interface TestClientOptions extends Omit<NodeClientOptions, 'bootstrap'> {
  /** Default: the in-process address. */
  readonly bootstrap?: NodeClientOptions['bootstrap'] | undefined
}

/** The open clients of one test broker or cluster. */
export class UnreferencedClients {
  readonly #open = new Set<UnreferencedClient>()
  #isClosed = false

  create(options: NodeClientOptions): Client {
    const logger = adaptLogger(options.logger ?? lineLogger('warn', writeToStandardError))
    const method = (level: keyof Logger) => (message: string, fields?: LogFields) => {
      if (!this.#isClosed) logger[level](message, fields)
    }
    const client = new UnreferencedClient(
      {
        ...options,
        logger: {
          debug: method('debug'),
          info: method('info'),
          warn: method('warn'),
          error: method('error'),
        },
      },
      () => this.#open.delete(client),
    )
    this.#open.add(client)
    return client
  }

  /**
   * Silences the clients' logs and closes the clients. A client that waits for a handler or a killed broker finishes closing in
   * the background.
   */
  async close(): Promise<void> {
    this.#isClosed = true
    // Call the unwrapped `close`, because the wrapped method's promise would keep the process alive.
    const closing = Promise.allSettled([...this.#open].map((client) => Client.prototype.close.call(client)))
    this.#open.clear()
    await within(new NodeClock(), CLIENT_CLOSE_MS, closing)
  }
}

export class UnreferencedClient extends Client {
  protected static override readonly isGuest = true

  readonly #onClosed: (() => void) | undefined

  constructor(options: NodeClientOptions, onClosed?: () => void) {
    super(options)
    this.#onClosed = onClosed
    holding(this)
  }

  override async close(): Promise<void> {
    await super.close()
    this.#onClosed?.()
  }
}

/**
 * Wraps an object's methods so that the promises they return keep the process alive. The sub-clients and iterators that they
 * return are wrapped too.
 */
function holding<T extends object>(owner: T, except: readonly PropertyKey[] = []): T {
  const seen = new Set<PropertyKey>(['constructor', ...except])
  for (let type = owner; type !== Object.prototype; type = Object.getPrototypeOf(type) as T) {
    for (const name of Reflect.ownKeys(type)) {
      const method: unknown = Object.getOwnPropertyDescriptor(type, name)?.value
      if (typeof method !== 'function' || seen.has(name)) continue
      seen.add(name)
      const value = (...args: unknown[]): unknown => {
        const result: unknown = Reflect.apply(method, owner, args)
        if (result instanceof Promise) return keepProcessAlive(result)
        const isPart = PARTS.has(name) || (isIterator(result) && result !== owner)
        // A test may leave a worker running.
        return isPart ? holding(result as object, name === 'jobs' ? ['run'] : []) : result
      }
      Object.defineProperty(owner, name, { value, configurable: true, writable: true })
    }
  }
  return owner
}

function isIterator(value: unknown): boolean {
  return typeof value === 'object' && value !== null && 'next' in value
}
