/** How ACLs name the subjects of the schema registry, for the broker, the command and the console. */

/** A subject is the topic `@subjects/NAME`: no real topic can have that name, and Kafka's tools know the resource type. */
export const SUBJECT_RESOURCE_PREFIX = '@subjects/'

/** The topic whose ACLs a subject follows until an ACL names the subject, or null. */
export function findTopicOfSubject(subject: string): string | null {
  return /^([\w.-]+)-(?:key|value)$/.exec(subject)?.[1] ?? null
}
