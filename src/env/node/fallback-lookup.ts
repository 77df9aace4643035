/**
 * Resolves a host name that has a fallback address, which is used while the resolver does not respond. A response always takes
 * precedence, even one that the name is unknown.
 *
 * A lookup cannot be cancelled and blocks a thread of the pool, so each name has at most one in progress.
 */
import dns, { type LookupAddress, type LookupOptions } from 'node:dns'
import { isIP, type LookupFunction } from 'node:net'
import type { Clock } from '../clock.ts'

/** How long a lookup may take before the fallback is used. Connections that start later do not wait again. */
const PATIENCE_MS = 250
/** The codes of a name that does not exist. All others are failures of the resolver. */
const UNKNOWN_NAME: ReadonlySet<string | undefined> = new Set(['ENOTFOUND', 'ENODATA'])

type Answer = LookupAddress[] | NodeJS.ErrnoException

interface Host {
  pending: { readonly sinceMs: number; readonly answer: Promise<Answer | null> } | null
  /**
   * A result that arrived too late for its connection, kept for the next one. Without it, a slow resolver could never replace the
   * fallback.
   */
  late: Answer | null
}

/** The lookup state by host name, kept while a lookup is in progress or its result was late. Only cluster nodes have fallback addresses. */
const hosts = new Map<string, Host>()

export function fallbackLookup(clock: Clock, fallbackAddress: string): LookupFunction {
  return (name, options, callback) => {
    const host = hosts.get(name) ?? { pending: null, late: null }
    hosts.set(name, host)
    const { sinceMs, answer } = (host.pending ??= start(clock, name, options, host))
    let isDone = false
    const finish = (given: Answer | null): void => {
      if (isDone) return
      isDone = true
      cancel()
      const found = given ?? host.late ?? [{ address: fallbackAddress, family: isIP(fallbackAddress) }]
      if (!Array.isArray(found)) callback(found, [])
      else if (options.all === true) callback(null, found)
      else callback(null, found[0]!.address, found[0]!.family)
    }
    const cancel = clock.after(Math.max(0, sinceMs + PATIENCE_MS - clock.monotonicMs()), () => finish(null))
    void answer.then(finish)
  }
}

function start(clock: Clock, name: string, options: LookupOptions, host: Host): NonNullable<Host['pending']> {
  const sinceMs = clock.monotonicMs()
  const lookup = new Promise<Answer | null>((resolve) =>
    dns.lookup(name, { ...options, all: true }, (error, addresses) => {
      if (error) resolve(UNKNOWN_NAME.has(error.code) ? error : null)
      else resolve(addresses.length === 0 ? null : addresses)
    }),
  )
  const answer = lookup.then((found) => {
    host.pending = null
    host.late = clock.monotonicMs() - sinceMs >= PATIENCE_MS ? found : null
    if (host.late === null) hosts.delete(name)
    return found
  })
  return { sinceMs, answer }
}
