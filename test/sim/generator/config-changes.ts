/** An operator changes the settings of topics, also those that would damage an internal topic (docs/development/faults.md K7). */
import { INTERNAL_TOPICS } from '../../../src/metadata/topic-name.ts'
import { anyOf } from './fault-schedule.ts'
import type { Fault } from './world.ts'

/** Null removes a setting. */
type Changes = Readonly<Record<string, string | number | boolean | null>>

const HARMLESS: readonly Changes[] = [
  { 'segment.bytes': 1024, 'index.interval.bytes': 0 },
  { 'segment.bytes': 100_000, 'flush.messages': 1 },
  { 'segment.bytes': null, 'index.interval.bytes': null },
]

const INTERNAL: readonly Changes[] = [
  { 'cleanup.policy': 'delete', 'retention.bytes': 0 },
  { 'cleanup.policy': 'compact,delete', 'retention.ms': 1 },
  { 'retention.bytes': 0, 'retention.ms': 1, 'cleanup.policy': null },
  { 'remote.storage.enable': true, 'local.retention.bytes': 0, 'cleanup.policy': null },
  { 'segment.bytes': 1024, 'min.compaction.lag.ms': 0, 'min.cleanable.dirty.ratio': 0 },
]

export const CONFIG_CHANGES: Readonly<Record<string, Fault>> = {
  changeConfigs: ({ cluster, random, scene, places }) => {
    if (!cluster.hasImage) return
    const internal = [...INTERNAL_TOPICS].filter((name) => cluster.image.topicsByName.has(name))
    const isInternal = internal.length > 0 && random.chance(0.7)
    const name = isInternal ? anyOf(random, internal) : anyOf(random, places).topic
    const set = anyOf(random, isInternal ? INTERNAL : HARMLESS)
    scene.work(isInternal ? 'change an internal topic' : 'change a topic', async () => {
      await scene.admin.alterConfigs([{ type: 'topic', name, set }])
      for (const { broker } of isInternal ? cluster.hosts : []) {
        const policy =
          broker?.image.topicsByName.has(name) &&
          broker.view.partitions.topicConfig(name).cleanupPolicy.join()
        if (policy && policy !== 'compact') scene.fail(`K7: ${name} has the cleanup policy ${policy}`)
      }
    })
  },
}
