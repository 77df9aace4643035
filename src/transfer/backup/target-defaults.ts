/** Reads what a restored topic will inherit from its cluster, without creating it. */
import type { ConfigEntry } from '../../client/admin/admin-types.ts'
import type { Client } from '../../client/client.ts'
import { clusterDefaults, copyRuleOf, type Configs } from '../../metadata/copied-configs.ts'
import { requestsOf } from '../cluster-queries.ts'

/**
 * @param topic - A topic that the user may create or, if it `exists`, describe.
 * @param clusterConfigs - The cluster-wide configs that the restore will set.
 * @returns Empty if the cluster does not report the defaults. The later checks of the topic report the cause.
 */
export async function readTargetDefaults(
  client: Client,
  topic: string,
  exists: boolean,
  clusterConfigs: Configs,
  signal: AbortSignal,
): Promise<Configs> {
  const current = await (exists ? ofExisting(client, topic, signal) : ofNew(client, topic, signal))
  const known = current.flatMap(({ name, value }): [string, string][] =>
    value !== null && copyRuleOf(name) === 'effective' ? [[name, value]] : [],
  )
  return { ...Object.fromEntries(known), ...clusterDefaults(new Map(Object.entries(clusterConfigs))) }
}

type Entries = readonly Pick<ConfigEntry, 'name' | 'value'>[]

async function ofNew(client: Client, name: string, signal: AbortSignal): Promise<Entries> {
  const { topics } = await requestsOf(client).change(
    'CreateTopics',
    `Cannot restore ${name}`,
    { signal },
    (timeoutMs) => ({
      topics: [{ name, numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }],
      timeoutMs,
      validateOnly: true,
    }),
  )
  return topics[0]?.configs ?? []
}

async function ofExisting(client: Client, topic: string, signal: AbortSignal): Promise<Entries> {
  const [described] = await client
    .admin()
    .describeConfigs([{ type: 'topic', name: topic }], { includeSynonyms: true, signal })
  return described!.configs.map(({ name, value, source, synonyms }) => ({
    name,
    value: source === 'topic' ? (synonyms.find((one) => one.source !== 'topic')?.value ?? null) : value,
  }))
}
