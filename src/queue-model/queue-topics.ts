/** The topics of a queue. Clients and brokers derive the names of most of them from the queue's name. */

/** The priority of the queue's own topic, and of any other topic that it reads. */
export const DEFAULT_PRIORITY = 'normal'
/** The topic config that names the queue for which a topic was created. */
export const QUEUE_OWNER_CONFIG = 'queue.owner'

/** The configs of a new dead-letter topic, of a queue or of a consumer. It keeps every record until it is trimmed. */
export const DEAD_LETTER_CONFIGS = { 'cleanup.policy': 'delete', 'retention.ms': -1, 'retention.bytes': -1 }
const PRIORITIES_MAX = 5
const PRIORITY_NAME = /^\w{1,32}$/

export const PRIORITIES_RULE = `up to ${PRIORITIES_MAX} different names of letters, digits and '_', most urgent first, one of which is ${DEFAULT_PRIORITY}`

export interface QueueTopic {
  readonly name: string
  /** A `main` topic holds the jobs of `DEFAULT_PRIORITY`. */
  readonly role: 'main' | 'priority' | 'outcomes' | 'dead-letters'
}

/** The settings of a queue that decide which topics it has. */
export interface TopicSettings {
  readonly priorities?: readonly string[] | null | undefined
  readonly outcomes?: boolean | null | undefined
  readonly deadLetterTopic?: string | null | undefined
}

/**
 * Lists a queue's topics, the main ones first. Every operation on a whole queue takes them from here.
 *
 * @param read - The topics in which the queue has positions, because no setting names a main topic. Without them, none is listed.
 */
export function queueTopics(
  groupId: string,
  { priorities, outcomes, deadLetterTopic }: TopicSettings,
  read: readonly { readonly topic: string }[] = [],
): QueueTopic[] {
  const withRole = (role: QueueTopic['role'], names: readonly string[]): QueueTopic[] =>
    names.map((name) => ({ name, role }))
  const main = [...new Set(read.map(({ topic }) => topic))].filter(
    (topic) => !topic.startsWith(priorityTopic(groupId, '')),
  )
  const others = (priorities ?? []).filter((priority) => priority !== DEFAULT_PRIORITY)
  return [
    ...withRole('main', main),
    ...withRole(
      'priority',
      others.map((priority) => priorityTopic(groupId, priority)),
    ),
    ...withRole('outcomes', outcomes === true ? [outcomeTopic(groupId)] : []),
    ...withRole('dead-letters', deadLetterTopic ? [deadLetterTopic] : []),
  ]
}

/** The names of the topics that have one of these roles. */
export function namesOf(topics: readonly QueueTopic[], ...roles: readonly QueueTopic['role'][]): string[] {
  return topics.filter(({ role }) => roles.includes(role)).map(({ name }) => name)
}

export function ownDeadLetterTopic(groupId: string): string {
  return `${groupId}-dead-letters`
}

/** The name of the topic for a priority other than `DEFAULT_PRIORITY`. */
export function priorityTopic(groupId: string, priority: string): string {
  return `${groupId}-priority-${priority}`
}

/** The priorities that are not listed, and whose topics are among the given ones. */
export function otherPriorities(
  groupId: string,
  listed: readonly string[],
  topics: readonly string[],
): string[] {
  const prefix = priorityTopic(groupId, '')
  const names = topics.flatMap((topic) => (topic.startsWith(prefix) ? topic.slice(prefix.length) : []))
  return [...new Set(names)].filter(
    (name) => PRIORITY_NAME.test(name) && name !== DEFAULT_PRIORITY && !listed.includes(name),
  )
}

export function outcomeTopic(groupId: string): string {
  return `${groupId}-outcomes`
}

/**
 * Returns the priority of the jobs in a topic.
 *
 * @param priorities - The queue's priorities, most urgent first.
 */
export function priorityOfTopic(groupId: string, priorities: readonly string[], topic: string): string {
  return priorities.find((priority) => priorityTopic(groupId, priority) === topic) ?? DEFAULT_PRIORITY
}

/**
 * Adds the given priorities to the stored list, whose order is kept. Each new priority goes before the next given priority that is
 * already stored, or else at the end.
 */
export function mergePriorities(stored: readonly string[], given: readonly string[]): string[] {
  const merged = [...stored]
  for (const [index, priority] of given.entries()) {
    if (merged.includes(priority)) continue
    const next = given.slice(index + 1).find((other) => stored.includes(other))
    merged.splice(next === undefined ? merged.length : merged.indexOf(next), 0, priority)
  }
  return merged
}

/** See `PRIORITIES_RULE`. */
export function arePriorities(names: readonly unknown[]): boolean {
  return (
    names.length <= PRIORITIES_MAX &&
    names.includes(DEFAULT_PRIORITY) &&
    new Set(names).size === names.length &&
    names.every((name) => typeof name === 'string' && PRIORITY_NAME.test(name))
  )
}
