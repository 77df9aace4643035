/** `millrace cluster quorum recover`: rebuilds the metadata quorum offline from one surviving node. */
import { Command } from 'commander'
import type { PartitionAtRisk, QuorumRecoveryPlan } from '../../src/index.ts'
import type { Context } from '../context.ts'
import { counted } from '../terminal/format.ts'
import { formatJson, outputFormat, type OutputFormat } from '../terminal/output.ts'
import { printable } from '../terminal/terminal.ts'

interface RecoverOptions {
  readonly dataDir: string
  readonly yes?: boolean
}

/** The maximum number of partitions that the report lists. The JSON output has all of them. */
const NAMED_MAX = 20

export function recoverQuorumCommand(context: Context): Command {
  return new Command('recover')
    .summary('rebuild the metadata quorum from one surviving node')
    .description(
      'Make a stopped node the only voter, after a majority of the voters has permanently lost its data. Stop all ' +
        'brokers first, and run it on one node only. Without --yes, it only reports what may be lost.',
    )
    .requiredOption('--data-dir <directory>', 'the data directory of the surviving node')
    .option('-y, --yes', 'rewrite the metadata; this cannot be undone')
    .action((options: RecoverOptions, command: Command) =>
      recover(context, options, command.optsWithGlobals<{ output?: OutputFormat }>().output),
    )
}

async function recover(
  { out }: Context,
  { dataDir, yes = false }: RecoverOptions,
  output?: OutputFormat,
): Promise<void> {
  const { recoverMetadataQuorum } = await import('../../src/index.ts')
  const plan = await recoverMetadataQuorum(dataDir, { dryRun: !yes })
  const format = outputFormat(output, out)
  if (format === 'json' || format === 'ndjson') {
    const report = { ...plan, isRecovered: yes }
    await out.line(format === 'json' ? formatJson(report) : JSON.stringify(report))
    return
  }
  for (const line of [...describe(plan), '', ...(yes ? nextSteps(plan) : DRY_RUN)])
    await out.line(printable(line))
}

const DRY_RUN = [
  'Dry run: the quorum is unchanged. If several nodes survive, choose the highest epoch, then the highest offset.',
  'Repeat with --yes to recover.',
]

function describe(plan: QuorumRecoveryPlan): string[] {
  const { nodeId, formerVoterIds, metadataEpoch, metadataEndOffset, metadataTimestampMs, partitionsAtRisk } =
    plan
  const time = metadataTimestampMs === null ? '' : `, written ${new Date(metadataTimestampMs).toISOString()}`
  const safeCount = plan.partitionCount - partitionsAtRisk.length
  const omittedCount = partitionsAtRisk.length - NAMED_MAX
  return [
    `Node ${nodeId} becomes the only voter${formerVoterIds.length === 0 ? '' : `; former voters: ${formerVoterIds.join(', ')}`}.`,
    `Its metadata ends in epoch ${metadataEpoch} at offset ${metadataEndOffset}${time}.`,
    ...(plan.isMetadataDamaged ? ['Its metadata is damaged, and may have reached further.'] : []),
    'Later changes to topics, configs, users and ACLs are lost, and so are records that only other brokers received since.',
    `By that metadata, it has every committed record of ${safeCount} of ${counted(plan.partitionCount, 'partition')}.`,
    ...partitionsAtRisk.slice(0, NAMED_MAX).map(describeRisk),
    ...(omittedCount > 0 ? [`  and ${omittedCount} more; -o json lists all`] : []),
  ]
}

function describeRisk({ topic, partition, hasReplica, completeOn }: PartitionAtRisk): string {
  const others =
    completeOn.length === 0 ? 'no broker is known to be complete' : `complete on ${completeOn.join(', ')}`
  return `  ${topic}-${partition}: ${hasReplica ? 'out of sync here' : 'no replica here'}; ${others}`
}

function nextSteps({ nodeId, formerVoterIds, partitionsAtRisk }: QuorumRecoveryPlan): string[] {
  return [
    `Recovered. Start node ${nodeId} first, then the other brokers with their usual settings.`,
    ...formerVoterIds.map(
      (id) => `Restore the vote of node ${id} with \`millrace cluster quorum add ${id}\`.`,
    ),
    ...(partitionsAtRisk.length === 0
      ? []
      : [
          'Partitions whose complete replicas are lost stay offline until `millrace topic elect --all-topics --unclean`.',
        ]),
  ]
}
