/** Holds the real `Broker` class for lazy-broker.ts. start-broker.ts sets it when it is loaded, by any entry point. */
import type { Broker } from '../server/broker.ts'

export const brokerClass: { loaded: typeof Broker | null } = { loaded: null }
