/** The topics that a command acts on. */
import { finding, MirrorError } from './findings.ts'
import { partitionsOf, type Link, type LinkedPartition, type Topic } from './side.ts'
import { isSelected, type TopicFilter } from './topic-filter.ts'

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
