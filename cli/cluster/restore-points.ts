/**
 * `millrace cluster restore-points` and `millrace cluster claim-bucket`: manage the bucket's restore points, and which cluster
 * owns the bucket.
 */
import { Command } from 'commander'
import type { RestorePointDescription } from '../../src/index.ts'
import { addConnectOptions, withClient, type OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { requireConfirmation, yesOption } from '../terminal/confirm.ts'
import { counted, isoTime } from '../terminal/format.ts'
import { addOutputOption, outputFormat, printRows, type Column } from '../terminal/output.ts'

type ConfirmedOptions = OutputOptions & { readonly yes?: boolean }

const COLUMNS: readonly Column<RestorePointDescription>[] = [
  { name: 'id', title: 'ID', value: ({ id }) => id },
  { name: 'time', title: 'TIME', value: ({ timestampMs }) => isoTime(timestampMs) },
  { name: 'topicCount', title: 'TOPICS', value: ({ topicCount }) => topicCount },
  { name: 'behindCount', title: 'BEHIND', value: ({ behindCount }) => behindCount },
  { name: 'keptFor', title: 'KEPT FOR', value: ({ keptFor }) => keptFor },
]

export function restorePointsCommand(context: Context): Command {
  const { out, err } = context
  const subcommand = (name: string, description: string): Command =>
    addConnectOptions(addOutputOption(new Command(name).description(description)))
  const print = (options: OutputOptions, points: readonly RestorePointDescription[]): Promise<void> =>
    printRows(out, outputFormat(options.output, out), COLUMNS, points, 'There are no restore points')
  const list = (options: OutputOptions): Promise<void> =>
    withClient(context, options, async (client) => print(options, await client.admin().listRestorePoints()))
  const pin = subcommand('pin', 'Keep a restore point until it is unpinned')
    .argument('[id]', 'default: the newest')
    .action((id: string | undefined, options: OutputOptions) =>
      withClient(context, options, async (client) =>
        print(options, [await client.admin().pinRestorePoint(id)]),
      ),
    )
  const unpin = subcommand('unpin', 'Let a pinned restore point expire')
    .argument('<id>', 'as listed')
    .action((id: string, options: OutputOptions) =>
      withClient(context, options, async (client) =>
        print(options, [await client.admin().unpinRestorePoint(id)]),
      ),
    )
  const release = subcommand(
    'release',
    'Delete what was kept of other histories, and topics that were not restored',
  )
    .option('--retired <address...>', 'where this cluster or a copy ran before, and will never start again')
    .addOption(yesOption())
    .action((options: ConfirmedOptions & { readonly retired?: string[] }) =>
      withClient(context, options, async (client) => {
        const effect =
          'This deletes the points that are kept for "branch" or "unrestored", and the records that only they hold. If this cluster is a copy, the original loses them too'
        await requireConfirmation(context, options, { action: 'release earlier generations', effect })
        const points = await client.admin().releaseBucketHistory({ retired: options.retired })
        await print(options, points)
        await err.line(`Released ${counted(points.length, 'restore point')}`)
      }),
    )
  return subcommand(
    'restore-points',
    'List the restore points in the bucket, oldest first; pin and unpin them',
  )
    .action(list)
    .addCommand(subcommand('list', 'List the restore points, as without a subcommand').action(list))
    .addCommand(pin)
    .addCommand(unpin)
    .addCommand(release)
}

export function claimBucketCommand(context: Context): Command {
  const command = new Command('claim-bucket')
    .summary('end a conflict over the bucket in favour of this cluster')
    .description(
      'Keep the bucket for this cluster. Clusters that run on copies of its disks never upload to it again.',
    )
    .addOption(yesOption())
  return addConnectOptions(command).action((options: ConfirmedOptions) =>
    withClient(context, options, async (client) => {
      await requireConfirmation(context, options, {
        action: 'claim the bucket',
        effect: 'This stops the uploads of every other cluster that uses it',
      })
      await client.admin().claimBucket()
      await context.err.line('This cluster owns the bucket')
    }),
  )
}
