/** Holds the real `Broker` class for lazy-broker.ts. start-broker.ts sets it, whichever entry point has loaded that. */
import type { Broker } from '../server/broker.ts'

export const brokerClass: { loaded: typeof Broker | null } = { loaded: null }
