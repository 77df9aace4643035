/** `millrace restore --from-bucket`: asks the cluster to restore from its bucket, and reports what each partition has. */
import { millraceCommand } from '../../src/base/shell-command.ts'
import type { BucketRestoreResult, ClientError } from '../../src/index.ts'
import { withClient, type OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { counted, humanBytes, isoTime } from '../terminal/format.ts'
import { formatJson, outputFormat, printRows, type Column } from '../terminal/output.ts'
import { printable } from '../terminal/terminal.ts'
import { restoreBucket } from '../../src/transfer/backup/restore-bucket.ts'
import { rethrow } from './transfer.ts'

export interface BucketRestoreOptions extends OutputOptions {
  readonly fromBucket?: string | boolean
  readonly force?: boolean
  readonly point?: string
  readonly at?: number
  readonly rehearse?: boolean
  readonly allowPartial?: boolean
  readonly topic?: readonly string[]
  readonly prefix?: string
  readonly replicationFactor?: number
  readonly groups: boolean
  readonly dryRun?: boolean
  readonly skip?: readonly string[]
  readonly copySuperUsers?: boolean | undefined
}

type Topic = BucketRestoreResult['topics'][number]
type Row = Topic['partitions'][number] & {
  readonly topic: string
  readonly partition: number
}

const timeOf = (ms: number | null): string | null => (ms === null || ms > 8.64e15 ? null : isoTime(ms))

const COLUMNS: readonly Column<Row>[] = [
  { name: 'topic', title: 'TOPIC', value: ({ topic }) => topic },
  { name: 'partition', title: 'PARTITION', value: ({ partition }) => partition, unit: 'id' },
  { name: 'startOffset', title: 'START', value: ({ startOffset }) => startOffset, unit: 'id' },
  { name: 'endOffset', title: 'END', value: ({ endOffset }) => endOffset, unit: 'id' },
  { name: 'sizeBytes', title: 'SIZE', value: ({ sizeBytes }) => sizeBytes, unit: 'bytes' },
  {
    name: 'newestRecord',
    title: 'NEWEST RECORD',
    value: ({ newestTimestampMs }) => timeOf(newestTimestampMs),
  },
  { name: 'completeTo', title: 'COMPLETE TO', value: ({ completeToMs }) => timeOf(completeToMs ?? null) },
]

export function restoreFromBucket(context: Context, options: BucketRestoreOptions): Promise<void> {
  if (options.skip?.some((name) => name !== 'schemas' || options.topic === undefined) === true)
    throw new CommandError(
      EXIT.usage,
      'Cannot use --skip with --from-bucket, except for the schemas of a --topic',
    )
  return withClient(context, options, async (client) => {
    const { out, err } = context
    const {
      fromBucket,
      topic: topics,
      dryRun: validateOnly,
      prefix,
      replicationFactor,
      groups,
      force,
      point,
      at: atMs,
      rehearse,
      allowPartial,
    } = options
    const url = typeof fromBucket === 'string' ? fromBucket : undefined
    await client.connect()
    if (validateOnly !== true && rehearse !== true)
      await err.line(
        'Restoring. If another cluster owns the bucket, this first checks for up to 15 s that it has stopped',
      )
    const result = await restoreBucket(client, {
      skipsSchemas: options.skip !== undefined,
      copySuperUsers: options.copySuperUsers,
      url,
      topics,
      prefix,
      replicationFactor,
      groups,
      force,
      validateOnly,
      point,
      atMs,
      rehearse,
      allowPartial,
    })
      .catch(rethrow)
      .catch((error: unknown) => {
        // Drop the default advice for this error code, because it names a flag of `topic create`.
        const { code, message } = error as ClientError
        throw code === 'TOPIC_ALREADY_EXISTS' ? new CommandError(EXIT.failed, message) : error
      })
    const format = outputFormat(options.output, out)
    const own = result.topics.filter(({ isInternal }) => !isInternal)
    const rows = own.flatMap(({ name: topic, partitions }) =>
      partitions.map((each, partition) => ({
        ...each,
        topic,
        partition,
      })),
    )
    if (format === 'json') await out.line(formatJson(result))
    else await printRows(out, format, COLUMNS, rows, 'The restore point has no user topics')
    for (const note of result.notes) await err.note(note)
    for (const { name } of own.filter(({ isCopied }) => !isCopied))
      await err.note(
        `${name} has no records: it was neither tiered nor compacted, or none were uploaded. Its offsets continue. A backup may have the records`,
      )
    const skipped = result.positions.filter(({ groupId }) => result.skippedGroups?.includes(groupId) === true)
    if (skipped.length > 0 && validateOnly !== true) {
      await err.note('To set the missing positions, stop the consumers of their groups, and run:')
      for (const position of skipped) await err.line(`  ${printable(seekCommand(position))}`)
    }
    const size = humanBytes(rows.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0))
    const internal = result.topics.filter(({ isInternal }) => isInternal).map(({ name }) => name)
    const rest =
      topics === undefined
        ? [counted(result.userCount, 'user'), counted(result.aclCount, 'ACL'), ...internal]
        : [counted(result.positions.length - skipped.length, 'group position')]
    const verb = validateOnly === true ? 'Dry run: would restore' : 'Restored'
    await err.line(
      printable(
        `${verb} ${counted(own.length, 'topic')} (${size}), ${rest.join(', ')} as of ${isoTime(result.timestampMs)} from ${result.url}`,
      ),
    )
    if (rehearse === true && validateOnly !== true)
      await err.note(
        `This cluster only reads the bucket. Keep restore point ${result.pointId} pinned while it runs`,
      )
  })
}

function seekCommand({
  groupId,
  topic,
  partition,
  offset,
}: BucketRestoreResult['positions'][number]): string {
  return millraceCommand(`group seek --create --topic=${topic}:${partition} --to-offset ${offset}`, groupId)
}
