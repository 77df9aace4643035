/** `millrace queue jobs` and `cancel`. */
import { Command, InvalidArgumentError, Option } from 'commander'
import type { Job, JobState, QueueOffset } from '../../src/index.ts'
import { parseWhole } from '../arguments.ts'
import { addConnectOptions, withClient } from '../connect.ts'
import type { ConnectOptions, OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { payloadText, toRecordObject } from '../records/record-format.ts'
import { addOutputOption, formatJson, jsonLine, outputFormat, printRows } from '../terminal/output.ts'
import type { Column } from '../terminal/output.ts'
import { printable } from '../terminal/terminal.ts'
import { getQueue } from './queue-view.ts'

interface JobsOptions extends OutputOptions {
  readonly state?: JobState
  readonly limit: number
  readonly after?: QueueOffset
}

const LIMIT_MAX = 1_000_000

const COLUMNS: readonly Column<Job>[] = [
  { name: 'job', title: 'JOB', value: nameOf },
  { name: 'state', title: 'STATE', value: ({ state }) => state },
  { name: 'deliveryCount', title: 'DELIVERIES', value: ({ deliveryCount }) => deliveryCount },
  { name: 'dueMs', title: 'DUE', value: ({ dueMs }) => dueMs, unit: 'time' },
  { name: 'key', title: 'KEY', value: ({ key }) => payloadText(key) },
  { name: 'value', title: 'VALUE', value: ({ value }) => payloadText(value) },
]

export function jobsCommand(context: Context): Command {
  const command = new Command('jobs')
    .summary('list the waiting, delayed and running jobs of a queue')
    .description(
      'List unfinished jobs by topic, partition and offset, with the first 1,024 bytes of each key and value. A delayed job waits ' +
        'for its DUE time or a retry; a failed one waits to be dead-lettered.',
    )
    .argument('<group>', 'queue name')
    .addOption(
      new Option('--state <state>', 'only jobs in this state').choices([
        'waiting',
        'delayed',
        'running',
        'failed',
      ]),
    )
    .option('-n, --limit <count>', 'at most this many', (text) => parseWhole(text, 1, LIMIT_MAX), 100)
    .option('--after <job>', 'continue after this job', parseJob)
  addOutputOption(command)
  return addConnectOptions(command).action((groupId: string, options: JobsOptions) =>
    withClient(context, options, async (client) => {
      const { out, err } = context
      const { state, limit, after } = options
      await getQueue(client, groupId)
      const found = await client
        .admin()
        .listJobs(groupId, { states: state && [state], limit: limit + 1, after })
      const jobs = found.slice(0, limit)
      const format = outputFormat(options.output, out)
      if (format === 'json') await out.line(formatJson(jobs.map(toJson)))
      else if (format === 'ndjson') for (const job of jobs) await out.line(jsonLine(toJson(job)))
      else await printRows(out, format, COLUMNS, jobs, `The queue has no ${state ?? 'unfinished'} jobs`)
      if (found.length > limit)
        await err.note(`There are more; continue with --after ${nameOf(jobs.at(-1)!)}`)
    }),
  )
}

export function cancelCommand(context: Context): Command {
  const command = new Command('cancel')
    .summary('cancel a job that is not running')
    .description(
      'Finish a job without running it. Its record stays in the topic, and other groups still receive it.',
    )
    .argument('<group>', 'queue name')
    .argument('<job>', 'as `queue jobs` shows it, such as emails:0:17', parseJob)
  return addConnectOptions(command).action((groupId: string, job: QueueOffset, options: ConnectOptions) =>
    withClient(context, options, async (client) => {
      await getQueue(client, groupId)
      if (!(await client.admin().cancelJob(groupId, job)))
        throw new CommandError(
          EXIT.notFound,
          `Cannot cancel job ${nameOf(job)}: it is finished, or does not exist`,
          'List the unfinished jobs with `millrace queue jobs`',
        )
      await context.out.line(`Cancelled job ${nameOf(job)} of queue ${printable(groupId)}`)
    }),
  )
}

function nameOf({ topic, partition, offset }: QueueOffset): string {
  return `${topic}:${partition}:${offset}`
}

function parseJob(text: string): QueueOffset {
  const match = /^([\w.-]+):(\d{1,9}):(\d{1,15})$/.exec(text)
  if (match === null) throw new InvalidArgumentError('Expected topic:partition:offset, such as emails:0:17.')
  return { topic: match[1]!, partition: Number(match[2]), offset: Number(match[3]) }
}

function toJson(job: Job): object {
  const { topic, partition, state, deliveryCount, dueMs, memberId, valueBytes } = job
  // A listing has no headers.
  const record = { ...toRecordObject({ ...job, headers: [] }), headers: undefined }
  return { job: nameOf(job), topic, partition, ...record, valueBytes, state, deliveryCount, dueMs, memberId }
}
