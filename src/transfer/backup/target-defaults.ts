/** Reads what a restored topic will inherit from its cluster, without creating it. */
import type { ConfigEntry } from '../../client/admin/admin-types.ts'
import type { Client } from '../../client/client.ts'
import { clusterDefaults, copyRuleOf, type Configs } from '../../metadata/copied-configs.ts'
import { DURABILITY_CONFIGS } from '../../metadata/copied-durability.ts'
import { requestsOf } from '../cluster-queries.ts'
import { codeOf } from '../transfer-error.ts'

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

export interface Replication {
  readonly replicationFactor: number
  readonly minInsyncReplicas: number
}

/** What a new topic gets by default. Both are 1 if the cluster does not report them. */
export async function readReplication(
  client: Client,
  topic: string,
  exists: boolean,
  signal: AbortSignal,
): Promise<Replication> {
  const trial = exists ? undefined : await tryCreating(client, topic, -1, signal)
  const entries = exists ? await ofExisting(client, topic, signal) : (trial?.configs ?? [])
  return {
    replicationFactor: Math.max(1, trial?.replicationFactor ?? 1),
    minInsyncReplicas: Number(entries.find(({ name }) => name === 'min.insync.replicas')?.value ?? 1),
  }
}

/** The effective values of `DURABILITY_CONFIGS` on a running broker. Empty if the user may not read them. */
export async function readDurability(client: Client, signal: AbortSignal): Promise<Configs> {
  const admin = client.admin()
  const { brokers } = await admin.describeCluster({ signal })
  const name = String((brokers.find(({ isFenced }) => !isFenced) ?? brokers[0]!).id)
  try {
    const keys = [...DURABILITY_CONFIGS.keys()]
    const [described] = await admin.describeConfigs([{ type: 'broker', name }], { keys, signal })
    return Object.fromEntries(
      described!.configs.flatMap((one) => (one.value === null ? [] : [[one.name, one.value]])),
    )
  } catch (error) {
    if (codeOf(error) === 'CLUSTER_AUTHORIZATION_FAILED') return {}
    throw error
  }
}

type Entries = readonly Pick<ConfigEntry, 'name' | 'value'>[]

async function ofNew(client: Client, name: string, signal: AbortSignal): Promise<Entries> {
  return (await tryCreating(client, name, 1, signal))?.configs ?? []
}

async function tryCreating(
  client: Client,
  name: string,
  replicationFactor: number,
  signal: AbortSignal,
): Promise<{ readonly replicationFactor: number; readonly configs: Entries | null } | undefined> {
  const { topics } = await requestsOf(client).change(
    'CreateTopics',
    `Cannot restore ${name}`,
    { signal },
    (timeoutMs) => ({
      topics: [{ name, numPartitions: 1, replicationFactor, assignments: [], configs: [] }],
      timeoutMs,
      validateOnly: true,
    }),
  )
  return topics[0]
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
