/** The topics that a queue has besides its own and its dead-letter topic. */
import { DEFAULT_PRIORITY, outcomeTopic, priorityTopic } from '../protocol/queue-topics.ts'
import type { QueueSettingsChange } from '../client/queue-settings.ts'

export function extraTopicsOf(groupId: string, { priorities, outcomes }: QueueSettingsChange): string[] {
  return [
    ...(priorities ?? [])
      .filter((name) => name !== DEFAULT_PRIORITY)
      .map((name) => priorityTopic(groupId, name)),
    ...(outcomes === true ? [outcomeTopic(groupId)] : []),
  ]
}
