/** Opens connections over real sockets. A client needs no more of the network, so its bundle has no listener. */
import type { Clock } from '../clock.ts'
import type { Network } from '../network.ts'
import { Deadlines } from './deadlines.ts'
import { dial } from './dial.ts'
import type { LogUnexpected } from './unexpected-error.ts'

/**
 * The timeout from which the interval of the periodic deadline check (`deadlines.ts`) is derived. The only timeout of an outgoing
 * connection is that for closing, a few seconds.
 */
const SWEEP_FOR_MS = 2_000

export function nodeDialer(clock: Clock, onUnexpected?: LogUnexpected): Network['connect'] {
  const deadlines = new Deadlines(clock, SWEEP_FOR_MS)
  return async (url, options) => dial(url, options, clock, deadlines, onUnexpected)
}
