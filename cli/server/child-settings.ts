/** How a supervisor passes settings to its brokers, which read the settings file and the environment themselves. */
import { randomBytes } from 'node:crypto'
import type { BrokerConfig } from '../../src/index.ts'
import type { Settings } from '../../src/env/node/launch/cluster-settings.ts'

/** What every broker gets from the supervisor's own command line. */
export interface Inherited {
  readonly flags: readonly string[]
  readonly variables: Readonly<Record<string, string>>
}

/**
 * Returns the entries of `defaults` that the user has not set. They are passed as flags, which would otherwise override the
 * user's file and environment.
 */
export function defaultsOf({ given }: BrokerConfig, defaults: Settings): Settings {
  return Object.fromEntries(Object.entries(defaults).filter(([key]) => !given.has(key)))
}

/** A `cluster.secret` for this run, unless one is set. */
export function secretVariables({ clusterSecret }: BrokerConfig): Readonly<Record<string, string>> {
  return clusterSecret === null ? { MILLRACE_CLUSTER_SECRET: randomBytes(32).toString('base64url') } : {}
}
