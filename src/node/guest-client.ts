/**
 * Clients of brokers that are guests in a test's process: see `held.ts`. An open consumer reads ahead for ever, and an idle producer has its
 * deadlines; by themselves these keep no process alive either. What does is that somebody waits for what a method has promised.
 */
import { Client } from './client.ts'
import type { NodeClientOptions } from './client.ts'
import { held } from './held.ts'

/** Methods of a client that give a part of it, with promises of its own. */
const PARTS: ReadonlySet<PropertyKey> = new Set([
  'producer',
  'consumer',
  'admin',
  'keys',
  'election',
  'service',
])

export class GuestClient extends Client {
  protected static override readonly isGuest = true

  constructor(options: NodeClientOptions) {
    super(options)
    holding(this)
  }
}

/** Has the promises of all methods keep the process alive, and those of the parts and iterators that they give. */
function holding<T extends object>(owner: T): T {
  const seen = new Set<PropertyKey>(['constructor'])
  for (let type = owner; type !== Object.prototype; type = Object.getPrototypeOf(type) as T) {
    for (const name of Reflect.ownKeys(type)) {
      const method: unknown = Object.getOwnPropertyDescriptor(type, name)?.value
      if (typeof method !== 'function' || seen.has(name)) continue
      seen.add(name)
      const value = (...args: unknown[]): unknown => {
        const result: unknown = Reflect.apply(method, owner, args)
        if (result instanceof Promise) return held(result)
        const isPart = PARTS.has(name) || (isIterator(result) && result !== owner)
        return isPart ? holding(result as object) : result
      }
      Object.defineProperty(owner, name, { value, configurable: true, writable: true })
    }
  }
  return owner
}

function isIterator(value: unknown): boolean {
  return typeof value === 'object' && value !== null && 'next' in value
}
