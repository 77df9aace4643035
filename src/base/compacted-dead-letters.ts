/** The warning about a compacted dead-letter topic, which the client and the health rules share. */
import { millraceCommand } from './shell-command.ts'

/** Describes the problem and its remedy. Compaction keeps one record for each key, and a dead letter has the key of its job. */
export function describeCompaction(topic: string): { readonly message: string; readonly advice: string } {
  // Advise unlimited retention too, or the new policy would delete old dead letters under the default retention.
  const flags = '--config cleanup.policy=delete --config retention.ms=-1 --config retention.bytes=-1'
  return {
    message: `Dead-letter topic ${topic} is compacted, so it keeps only the last dead letter of each key`,
    advice: `Choose another topic, or run \`${millraceCommand('topic alter', topic, flags)}\``,
  }
}
