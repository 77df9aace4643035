/** The listeners of an abort signal on Node, and the combined signals that follow it. */
import { getEventListeners, setMaxListeners } from 'node:events'
import type { SignalListeners } from '../signal-listeners.ts'

/** Node stores weak references to a signal's followers under a private symbol. */
type Source = Record<symbol, Set<{ deref(): unknown }> | undefined>

/** Node's functions for inspecting a signal, or null on a runtime that only imitates Node, where they may reject a signal. */
export function findSignalListeners(): SignalListeners | null {
  try {
    const { signal } = new AbortController()
    const follower = AbortSignal.any([signal])
    const countFollowers = findFollowerCounter(signal)
    setMaxListeners(1, follower)
    removeAll(follower)
    return {
      countFollowers,
      hasAny: (one) => getEventListeners(one, 'abort').length > 0,
      removeAll,
      setLimit: (one, count) => setMaxListeners(count, one),
    }
  } catch {
    return null
  }
}

function removeAll(signal: AbortSignal): void {
  for (const listener of getEventListeners(signal, 'abort') as (() => void)[])
    for (const capture of [false, true]) signal.removeEventListener('abort', listener, { capture })
}

/** @param source - Has one follower, without a listener. Node 24.16 lists only the followers that have one, so it gets null. */
function findFollowerCounter(source: AbortSignal): SignalListeners['countFollowers'] {
  const key = Object.getOwnPropertySymbols(source).find((one) => one.description === 'kDependantSignals')
  if (key === undefined) return null
  const countFollowers = (signal: object): number => {
    const references = (signal as Source)[key]
    // Node 20 never removes the references to collected followers.
    for (const one of references ?? []) if (one.deref() === undefined) references!.delete(one)
    return references?.size ?? 0
  }
  try {
    return countFollowers(source) === 1 ? countFollowers : null
  } catch {
    // The symbol holds something other than weak references.
    return null
  }
}
