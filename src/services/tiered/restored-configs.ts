/**
 * Decides the configs of topics that are restored from the bucket. Retention also deletes from the bucket, so a retention limit
 * is applied only if it is known to be the original topic's.
 */
import { mapConcurrently } from '../../base/map-concurrently.ts'
import type { BrokerConfig } from '../../broker/config/broker-config.ts'
import { replicationFactorOf } from '../../controller/bucket-restore.ts'
import {
  ALL_BROKERS,
  BROKER_RESOURCE,
  configsOf,
  TOPIC_RESOURCE,
  type ClusterImage,
} from '../../metadata/cluster-image.ts'
import { brokerLayers, explainConfig } from '../../metadata/config-resolution.ts'
import {
  acceptConfigs,
  clusterDefaults,
  describeStricter,
  effectiveConfigs,
  liftRetention,
  stricterInherited,
  withInherited,
  type Configs,
  type SourceConfigs,
} from '../../metadata/copied-configs.ts'
import { describeKept, DURABILITY_CONFIGS, findLowering } from '../../metadata/copied-durability.ts'
import { ignoresDefaultRetention } from '../../metadata/dead-letter-topics.ts'
import { RETENTION_CONFIGS, shortensRetention } from '../../metadata/retention-changes.ts'
import { TOPIC_CONFIGS } from '../../metadata/topic-config.ts'
import { isInternal } from '../../metadata/topic-name.ts'
import type { RequestOf } from '../../protocol/apis.ts'
import type { RestoreSource, SavedTopic } from './restore-source.ts'
import type { Manifests } from './store/manifests.ts'
import { unlessLost } from './store/object-format.ts'

const TOPICS_AT_ONCE = 16

export interface ConfigTarget {
  readonly image: ClusterImage
  readonly config: Pick<BrokerConfig, 'nodeId' | 'given'>
  readonly nowMs: number
}

/** @returns The configs by saved topic ID, and the cluster-wide configs to leave out. @throws {ObjectStoreError} */
export async function planConfigs(
  manifests: Manifests,
  source: RestoreSource,
  request: RequestOf<'RestoreFromBucket'>,
  { image, config, nowMs }: ConfigTarget,
): Promise<{
  readonly configs: ReadonlyMap<string, Configs>
  readonly withheldConfigs: readonly string[]
  readonly notes: readonly string[]
}> {
  const clusterWide = configsOf(source.image, { type: BROKER_RESOURCE, name: ALL_BROKERS })
  const layers = brokerLayers(image, config.nodeId, config.given)
  const saved = request.topics === null ? Object.fromEntries(clusterWide) : {}
  const durability = Object.fromEntries(
    Array.from(DURABILITY_CONFIGS, ([name, { topicConfig }]) => [
      name,
      explainConfig(
        TOPIC_CONFIGS.find((one) => one.name === topicConfig)!,
        layers,
      ).value,
    ]),
  )
  const lowering = findLowering(saved, durability)
  // Restoring a whole cluster also restores its cluster-wide configs.
  const defaultsWithout = (withheld: readonly string[]): Configs => {
    const applied = Object.entries(saved).filter(([name]) => !withheld.includes(name))
    return effectiveConfigs(
      layers.map((layer) =>
        layer.source === 'dynamic default broker'
          ? { ...layer, entries: new Map([...layer.entries, ...applied]) }
          : layer,
      ),
    )
  }
  const shortening = findShortening(image, saved, effectiveConfigs(layers), defaultsWithout([]))
  const defaults = defaultsWithout(shortening)
  const inherited = { ...clusterDefaults(clusterWide), ...source.topicDefaults }
  // Defaults recorded by a dedicated controller are not certain, because its settings file may differ from the brokers'.
  const certain = source.image.dedicatedControllers.length > 0 ? clusterDefaults(clusterWide) : inherited
  const reliable =
    image.dedicatedControllers.length > 0
      ? Object.fromEntries(
          Object.entries(effectiveConfigs([])).filter(([name, value]) => defaults[name] === value),
        )
      : defaults

  const plans = await mapConcurrently(source.topics, TOPICS_AT_ONCE, async (topic) => {
    const { id, name } = topic.saved
    const own = Object.fromEntries(configsOf(source.image, { type: TOPIC_RESOURCE, name }))
    const accept = (values: Configs): SourceConfigs =>
      acceptConfigs({ own, inherited: values }, replicationFactorOf(topic.saved, request))
    if (isInternal(topic.saved)) return { id, configs: accept({}).own, notes: [] }
    const unlimited: Configs = ignoresDefaultRetention(source.image, name) ? { 'retention.ms': '-1' } : {}
    const configs = withInherited(
      accept({ ...inherited, ...policyShownBy(topic), ...certain, ...unlimited }),
      reliable,
    )
    // The retention limits that the saved topic inherited from defaults, and that are stricter than this cluster's defaults. They
    // came from only one node's settings, so they are not treated as certain.
    const stricter = stricterInherited(configs, own, defaults)
    const isKnown = (key: string): boolean => key in own || (key in certain && !stricter.includes(key))
    const extent = {
      ageMs: isKnown('retention.ms') ? 0 : nowMs - (await readOldestMs(manifests, topic)),
      sizeBytes: isKnown('retention.bytes')
        ? 0
        : topic.copies.reduce((max, { log }) => Math.max(max, log.sizeBytes), 0),
    }
    const { lifted, notes } = liftRetention(
      request.prefix + name,
      { ...defaults, ...configs },
      extent,
      request.validateOnly,
    )
    for (const key of stricter)
      if (!(key in lifted)) notes.push(describeStricter(request.prefix + name, key, configs))
    return { id, configs: { ...configs, ...lifted }, notes }
  })
  return {
    configs: new Map(plans.map(({ id, configs }) => [id, configs])),
    withheldConfigs: [...lowering, ...shortening],
    notes: [
      ...describeKept(lowering, saved, durability),
      ...shortening.map(
        (name) =>
          `Keeping this cluster's ${name}, because the saved ${saved[name]} could delete records of its existing topics. "millrace cluster config" changes it`,
      ),
      ...plans.flatMap(({ notes }) => notes),
    ],
  }
}

/** The saved cluster-wide configs that could shorten the retention of a topic that this cluster already has. */
function findShortening(image: ClusterImage, saved: Configs, before: Configs, after: Configs): string[] {
  const own = [...image.topicsByName.values()]
    .filter((topic) => !isInternal(topic))
    .map(({ name }) => configsOf(image, { type: TOPIC_RESOURCE, name }))
  const dynamic = clusterDefaults(configsOf(image, { type: BROKER_RESOURCE, name: ALL_BROKERS }))
  // A dedicated controller does not know the values in the brokers' settings files.
  const mayShorten = (name: string): boolean =>
    (image.dedicatedControllers.length > 0 && !(name in dynamic)) ||
    shortensRetention(name, before[name] ?? '', after[name] ?? '')
  return TOPIC_CONFIGS.filter(
    ({ name }) => RETENTION_CONFIGS.includes(name) && own.some((set) => !set.has(name)) && mayShorten(name),
  ).flatMap(({ synonyms }) => synonyms.map(({ name }) => name).filter((name) => name in saved))
}

/** Infers `cleanup.policy` from the kind of copy. Only tiered and compacted topics have a copy, and no topic is both. */
function policyShownBy({ copies }: SavedTopic): Configs {
  const copy = copies.find(({ log }) => log.sizeBytes > 0)
  return copy === undefined ? {} : { 'cleanup.policy': copy.log.isTiered ? 'delete' : 'compact' }
}

/** The time from which retention counts for the oldest segment. Infinity without one. */
async function readOldestMs(manifests: Manifests, { copies }: SavedTopic): Promise<number> {
  let oldestMs = Infinity
  for (const { log, rebuilt } of copies.filter((copy) => copy.log.sizeBytes > 0)) {
    const { directory, manifest, startOffset } = log
    const first =
      rebuilt?.[0] ??
      (await unlessLost(
        manifests.read(directory, manifest).then((read) => manifests.find(directory, read, startOffset)),
      ))
    oldestMs = Math.min(oldestMs, first?.retentionTimestampMs ?? 0)
  }
  return oldestMs
}
