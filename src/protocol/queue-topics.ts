/** The names of the topics that hold a queue's priorities and outcomes. Clients and brokers derive them from the queue's name. */

/** The priority of the queue's own topic, and of any other topic that it reads. */
export const DEFAULT_PRIORITY = 'normal'
const PRIORITIES_MAX = 5
const PRIORITY_NAME = /^\w{1,32}$/

export const PRIORITIES_RULE = `up to ${PRIORITIES_MAX} different names of letters, digits and '_', most urgent first, one of which is ${DEFAULT_PRIORITY}`

/** The name of the topic for a priority other than `DEFAULT_PRIORITY`. */
export function priorityTopic(groupId: string, priority: string): string {
  return `${groupId}-priority-${priority}`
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

/** See `PRIORITIES_RULE`. */
export function arePriorities(names: readonly unknown[]): boolean {
  return (
    names.length <= PRIORITIES_MAX &&
    names.includes(DEFAULT_PRIORITY) &&
    new Set(names).size === names.length &&
    names.every((name) => typeof name === 'string' && PRIORITY_NAME.test(name))
  )
}
