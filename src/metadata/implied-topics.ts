/** The topics that a copy takes along with a queue's topic. Backups, restores and mirrors all select by this rule. */
import { namesOf, queueTopics } from '../queue-model/queue-topics.ts'
import type { Configs } from './copied-configs.ts'

export interface QueueSource {
  /** The topics that there are to select from. */
  readonly topics: Pick<ReadonlySet<string>, 'has'>
  /** By group ID: the positions of each queue. A group that only has configs has none, and reads the topic of its own name. */
  readonly queues: ReadonlyMap<string, readonly { readonly topic: string }[]>
  configsOf(groupId: string): Configs | Promise<Configs>
}

/**
 * Selecting a topic from which a queue takes jobs selects all topics of that queue.
 *
 * @returns The topics to add to `selected`, sorted.
 */
export async function findImpliedTopics(
  source: QueueSource,
  selected: Iterable<string>,
  isExcluded: (topic: string) => boolean = () => false,
): Promise<string[]> {
  const readers = new Map<string, string[]>()
  for (const [groupId, positions] of source.queues)
    for (const topic of new Set(positions.length === 0 ? [groupId] : positions.map((one) => one.topic)))
      readers.set(topic, [...(readers.get(topic) ?? []), groupId])
  const all = new Set(selected)
  const givenCount = all.size
  const visited = new Set<string>()
  // The loop also visits the topics that it adds, which other queues may read.
  for (const topic of all)
    for (const groupId of readers.get(topic) ?? []) {
      if (visited.has(groupId)) continue
      visited.add(groupId)
      const configs = await source.configsOf(groupId)
      const settings = {
        priorities: configs['share.priorities']?.split(',').map((name) => name.trim()),
        outcomes: configs['share.outcomes.enable']?.trim().toLowerCase() === 'true',
        deadLetterTopic: configs['errors.deadletterqueue.topic.name'],
      }
      const named = namesOf(queueTopics(groupId, settings), 'priority', 'outcomes', 'dead-letters')
      // The positions also name a priority that was removed while it had jobs.
      for (const name of [...source.queues.get(groupId)!.map((one) => one.topic), ...named])
        if (source.topics.has(name) && !isExcluded(name)) all.add(name)
    }
  return [...all].slice(givenCount).sort()
}

export function describeSkipped(name: string): string {
  return `Skipping ${name}, a topic of a selected queue, because it exists. Its saved records are not restored`
}
