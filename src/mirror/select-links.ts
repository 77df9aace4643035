/** The topics that a command acts on. */
import { readImpliedTopics } from '../transfer/queue-selection.ts'
import { finding, MirrorError } from './findings.ts'
import { partitionsOf, type Link, type LinkedPartition, type Side, type Topic } from './side.ts'
import { isSelected, selectsAll, type TopicFilter } from './topic-filter.ts'

/** Limits how long a hanging broker can delay the selection. */
const QUEUES_TIMEOUT_MS = 10_000

/** Extends a filter to all topics of the queues whose topic it selects, as `side` knows them. */
export async function withQueues(filter: TopicFilter, side: Side, signal: AbortSignal): Promise<TopicFilter> {
  if (selectsAll(filter)) return filter
  const { listed, hidden } = await readImpliedTopics(
    side.client,
    (name) => isSelected(filter, name),
    (name) => !isSelected({ topics: [], excluded: filter.excluded }, name),
    { signal, timeoutMs: QUEUES_TIMEOUT_MS },
  )
  return { ...filter, implied: new Set([...listed, ...hidden]), hidden }
}

/** @throws {MirrorError} If a pattern matches none, because a misspelled name must not pass for success. */
export function selectLinks(links: Iterable<Link>, filter: TopicFilter, what: string): Link[] {
  const selected = [...links]
    .filter(({ name }) => isSelected(filter, name))
    .sort((a, b) => (a.name < b.name ? -1 : 1))
  const unmatched = (filter.topics.length === 0 ? ['*'] : filter.topics).filter(
    (pattern) => !selected.some(({ name }) => isSelected({ topics: [pattern], excluded: [] }, name)),
  )
  if (unmatched.length === 0) return selected
  throw new MirrorError(
    unmatched.map((pattern) =>
      finding('no-topic', pattern, `Cannot find ${pattern === '*' ? 'a topic' : pattern} among ${what}`),
    ),
  )
}

export function linkedPartitions(
  links: readonly Link[],
  topics: ReadonlyMap<string, Topic>,
): LinkedPartition[] {
  return links.flatMap(({ name, generation }) =>
    partitionsOf(name, topics.get(name)?.partitionCount ?? 0).map((partition) => ({
      ...partition,
      generation,
    })),
  )
}
