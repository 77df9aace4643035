/** What a copy needs to know about a cluster beyond its public API. */
import type { AdminRequests } from '../client/admin/admin-requests.ts'
import type { AdminOptions } from '../client/admin/admin-types.ts'
import { Admin } from '../client/admin/admin.ts'
import type { Client } from '../client/client.ts'
import type { Clock } from '../env/clock.ts'
import { KEYS_TOPIC } from '../metadata/topic-name.ts'

export function requestsOf(client: Client): AdminRequests {
  return Admin.requestsOf(client.admin())
}

export function clockOf(client: Client): Clock {
  return requestsOf(client).cluster.ports.clock
}

/** The finalized `millrace.version`; 0 for another product. */
export async function readFeatureLevel(client: Client, options: AdminOptions): Promise<number> {
  const features = await client.admin().describeFeatures(options)
  return features.find(({ name }) => name === 'millrace.version')?.finalizedLevel ?? 0
}

/** Reading the store would create its topic. As with any topic, a user who may not describe it does not save it. */
export async function hasKeyStore(client: Client, options: AdminOptions): Promise<boolean> {
  const topics = await client.admin().listTopics({ ...options, includeInternal: true })
  return topics.some(({ name, isInternal }) => name === KEYS_TOPIC && isInternal)
}
