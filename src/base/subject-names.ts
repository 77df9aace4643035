/** How ACLs name the subjects of the schema registry, for the broker, the command and the console. */

/**
 * The prefix of a subject's resource name. ACLs treat a subject as the topic `@subjects/NAME`, because no real topic can have
 * that name, and Kafka's tools know the topic resource type.
 */
export const SUBJECT_RESOURCE_PREFIX = '@subjects/'

/** Returns the topic whose ACLs a subject inherits until an ACL names the subject itself. Null if there is no such topic. */
export function findTopicOfSubject(subject: string): string | null {
  return /^([\w.-]+)-(?:key|value)$/.exec(subject)?.[1] ?? null
}
