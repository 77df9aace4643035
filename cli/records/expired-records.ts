/** Refuses a record whose own timestamp is so old that retention would delete it right after its acknowledgement. */
import type { Client } from '../../src/index.ts'
import { millraceCommand } from '../../src/base/shell-command.ts'
import { codeOf, CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { humanDuration } from '../terminal/format.ts'

/** @throws {CommandError} If a record with this timestamp would expire at once. */
export type TimestampCheck = (timestamp: number | undefined) => void

/** @returns Null if the topic keeps any timestamp, or the user may not read its configs. */
export async function readTimestampCheck(client: Client, topic: string): Promise<TimestampCheck | null> {
  const [described] = await client
    .admin()
    .describeConfigs([{ type: 'topic', name: topic }])
    .catch((error: unknown) => {
      if (codeOf(error) === 'TOPIC_AUTHORIZATION_FAILED') return []
      throw error
    })
  const valueOf = (key: string): string => described?.configs.find(({ name }) => name === key)?.value ?? ''
  const retentionMs = Number(valueOf('retention.ms'))
  const expires =
    valueOf('cleanup.policy').includes('delete') &&
    retentionMs >= 0 &&
    valueOf('message.timestamp.type') !== 'LogAppendTime' &&
    // A queue keeps its unfinished jobs beyond the retention.
    valueOf('retention.share.groups') === ''
  if (!expires) return null
  return (timestamp = -1) => {
    const ageMs = Date.now() - timestamp
    if (timestamp < 0 || ageMs <= retentionMs) return
    throw new CommandError(
      EXIT.failed,
      `its timestamp is ${humanDuration(ageMs)} old, so the retention.ms of ${topic} (${humanDuration(retentionMs)}) would delete it at once`,
      `Keep old records with \`${millraceCommand('topic alter', topic, '--config retention.ms=-1')}\`. To give them the current time instead, remove the field timestampMs, or set message.timestamp.type=LogAppendTime`,
    )
  }
}
