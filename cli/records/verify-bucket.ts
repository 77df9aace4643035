/** `millrace verify URL`: checks the objects that a restore from a bucket would use. */
import type { Command } from 'commander'
import type { VerifiedCopy } from '../../src/index.ts'
import type { Context } from '../context.ts'
import { codeOf, CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { counted, humanBytes, isoTime } from '../terminal/format.ts'
import { formatJson, printRows, type Column, type OutputFormat } from '../terminal/output.ts'
import { printable } from '../terminal/terminal.ts'

export interface BucketOptions {
  readonly endpoint?: string
  readonly region?: string
  readonly point?: string
  readonly quick?: boolean
  readonly topic?: readonly string[]
}

const COLUMNS: readonly Column<VerifiedCopy>[] = [
  { name: 'topic', title: 'TOPIC', value: ({ topic }) => topic },
  { name: 'partition', title: 'PARTITION', value: ({ partition }) => partition, unit: 'id' },
  { name: 'startOffset', title: 'START', value: ({ startOffset }) => startOffset, unit: 'id' },
  { name: 'endOffset', title: 'END', value: ({ endOffset }) => endOffset, unit: 'id' },
  { name: 'objectCount', title: 'OBJECTS', value: ({ objectCount }) => objectCount },
  { name: 'sizeBytes', title: 'SIZE', value: ({ sizeBytes }) => sizeBytes, unit: 'bytes' },
  {
    name: 'state',
    title: 'STATE',
    value: ({ problemCount }) => (problemCount === 0 ? 'sound' : 'damaged'),
    style: ({ problemCount }) => (problemCount === 0 ? 'green' : 'red'),
  },
]

export function addBucketOptions(command: Command): Command {
  return command
    .option('--endpoint <url>', 'for a bucket: the endpoint of an S3-compatible store')
    .option('--region <name>', 'for a bucket: its region')
    .option('--quick', 'for a bucket: check that objects exist and have their sizes, without reading them')
    .option('--point <id>', 'for a bucket: this restore point instead of the newest')
    .option('-t, --topic <name...>', 'for a bucket: only these topics')
}

export function rejectBucketOptions({ endpoint, region, quick, point, topic }: BucketOptions): void {
  if ([endpoint, region, quick, point, topic].every((value) => value === undefined)) return
  throw new CommandError(
    EXIT.usage,
    'Cannot verify a data directory with --endpoint, --region, --quick, --point or --topic: they apply to a bucket',
    'Give the bucket as s3://bucket/prefix or file:///directory',
  )
}

export async function verifyBucket(
  context: Context,
  url: string,
  options: BucketOptions,
  format: OutputFormat,
): Promise<void> {
  const { out, err } = context
  const { endpoint, region, quick, topic: topics } = options
  const library = await import('../../src/index.ts')
  const report = await library
    .verifyBucket(url, { endpoint, region, point: options.point, quick, topics })
    .catch((error: unknown) => {
      const code = codeOf(error)
      if (!code.startsWith('STORE_')) throw error
      const exitCode =
        code === 'STORE_NOT_FOUND' ? EXIT.notFound : code === 'STORE_INVALID_URL' ? EXIT.usage : EXIT.failed
      throw new CommandError(exitCode, (error as Error).message)
    })
  const { partitions, problems, timestampMs } = report
  const problemCount = partitions.reduce((sum, copy) => sum + copy.problemCount, problems.length)
  if (problemCount > 0) context.exitCode = EXIT.failed
  if (format === 'json') return out.line(formatJson({ isSound: problemCount === 0, ...report }))
  await printRows(out, format, COLUMNS, partitions, 'There are no copied partitions')
  const lines = partitions.flatMap(({ topic, partition, problems: own }) =>
    own.map((each) => `${topic}-${partition} ${each}`),
  )
  for (const line of [...problems, ...lines])
    await err.line(`${err.style('red', 'damaged:')} ${printable(line)}`)
  const size = humanBytes(partitions.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0))
  const point = timestampMs === null ? '' : `, restore point of ${isoTime(timestampMs)}`
  await err.line(
    `${counted(partitions.length, 'partition')}, ${size}${point}: ${problemCount === 0 ? 'no damage' : counted(problemCount, 'problem')}`,
  )
}
