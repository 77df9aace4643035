/** Warns if `segment.bytes` is too large for `retention.bytes` to take effect. The check runs when either config is set. */
import { millraceCommand } from '../../src/base/shell-command.ts'
import { adviseSegment, SEGMENT_BYTES_MIN } from '../../src/base/segment-advice.ts'
import type { Admin } from '../../src/index.ts'
import type { Context } from '../context.ts'
import { noneIfFailed } from './trim-space.ts'

const SIZES = ['retention.bytes', 'segment.bytes']

export async function noteSizeLimit(
  { err }: Context,
  admin: Admin,
  topic: string,
  changedKeys: readonly string[],
): Promise<void> {
  if (!changedKeys.some((key) => SIZES.includes(key))) return
  const [described] = await admin
    .describeConfigs([{ type: 'topic', name: topic }], { keys: SIZES })
    .catch(noneIfFailed)
  const valueOf = (key: string): number =>
    Number(described?.configs.find(({ name }) => name === key)?.value ?? -1)
  const [limit, segmentBytes] = [valueOf('retention.bytes'), valueOf('segment.bytes')]
  if (limit < 0 || segmentBytes <= Math.max(limit, SEGMENT_BYTES_MIN)) return
  const flags = `--config segment.bytes=${adviseSegment('bytes', limit)}`
  await err.note(
    `retention.bytes never deletes the newest segment, which can grow to ${segmentBytes} bytes. ` +
      `Use \`${millraceCommand('topic alter', topic, flags)}\``,
  )
}
