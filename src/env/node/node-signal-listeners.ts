/** The listeners of an abort signal on Node. */
import { getEventListeners, setMaxListeners } from 'node:events'
import type { SignalListeners } from '../signal-listeners.ts'

/** Node's functions for inspecting a signal's listeners, or null on a runtime that only imitates Node, where they may reject a signal. */
export function findSignalListeners(): SignalListeners | null {
  const listeners: SignalListeners = {
    hasAny: (signal) => getEventListeners(signal, 'abort').length > 0,
    setLimit: (signal, count) => setMaxListeners(count, signal),
  }
  try {
    const { signal } = new AbortController()
    signal.addEventListener('abort', () => undefined)
    listeners.setLimit(signal, 1)
    return listeners.hasAny(signal) ? listeners : null
  } catch {
    return null
  }
}
