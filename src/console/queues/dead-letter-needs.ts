/** The permissions that discarding and redriving dead letters need. */
import { onGroup, onTopic, type Need } from '../session/permissions.ts'

export function discardNeeds(groupId: string, deadLetterTopic: string): Need[] {
  return [onTopic('READ', deadLetterTopic), onGroup('READ', `${groupId}.millrace-redrive`)]
}

/** A redrive also needs WRITE on some topic, because the form lets the user choose any destination. */
export function redriveNeeds(groupId: string, deadLetterTopic: string): Need[] {
  return [...discardNeeds(groupId, deadLetterTopic), onTopic('WRITE')]
}
