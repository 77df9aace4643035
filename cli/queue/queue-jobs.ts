/** `millrace queue jobs`, `cancel`, `run-now` and `reschedule`. */
import { Command, InvalidArgumentError, Option } from 'commander'
import { millraceCommand } from '../../src/base/shell-command.ts'
import type { Client, Job, JobSelection, JobState, QueueOffset } from '../../src/index.ts'
import { cancelNamedJobs } from '../../src/inspection/find-named-job.ts'
import { parsePlace, placeText, priorityOf } from '../../src/inspection/job-text.ts'
import { searchJobs } from '../../src/inspection/search-jobs.ts'
import { parseDuration, parseTime, parseWhole } from '../arguments.ts'
import { addConnectOptions, withClient, type ConnectOptions, type OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { requireConfirmation, yesOption } from '../terminal/confirm.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { payloadText, toRecordObject } from '../records/record-format.ts'
import { counted } from '../terminal/format.ts'
import {
  addOutputOption,
  formatJson,
  jsonLine,
  outputFormat,
  printRows,
  type Column,
} from '../terminal/output.ts'
import { printable } from '../terminal/terminal.ts'
import { finishSearch, getQueue, parseSearch } from './queue-view.ts'

interface JobsOptions extends OutputOptions {
  readonly state?: JobState
  readonly search?: string
  readonly limit: number
  readonly after?: QueueOffset
}

interface CancelOptions extends ConnectOptions {
  readonly state?: JobSelection['states'][number]
  readonly all?: boolean
  readonly name?: string
  readonly running?: boolean
  readonly yes?: boolean
}

interface RescheduleOptions extends ConnectOptions {
  readonly in?: number
  readonly at?: number
}

const LIMIT_MAX = 1_000_000
export const JOB_HELP = 'as `queue jobs` shows it, such as emails:0:17'
export const LIST_ADVICE = 'List the unfinished jobs with `millrace queue jobs`'

const COLUMNS: readonly Column<Job>[] = [
  { name: 'job', title: 'JOB', value: placeText },
  { name: 'state', title: 'STATE', value: ({ state }) => state },
  { name: 'deliveryCount', title: 'DELIVERIES', value: ({ deliveryCount }) => deliveryCount },
  { name: 'dueMs', title: 'DUE', value: ({ dueMs }) => dueMs, unit: 'time' },
  { name: 'key', title: 'KEY', value: ({ key }) => payloadText(key) },
  { name: 'value', title: 'VALUE', value: ({ value }) => payloadText(value) },
]

/** The columns of the table format, which has more than the plain format. The plain format's columns must stay the same for scripts. */
const TABLE_COLUMNS: readonly Column<Job>[] = [
  ...COLUMNS,
  { name: 'id', title: 'ID', value: ({ id }) => id ?? null },
  { name: 'error', title: 'LAST ERROR', value: ({ error }) => error ?? null },
]

export function jobsCommand(context: Context): Command {
  const command = new Command('jobs')
    .summary('list the waiting, delayed and running jobs of a queue')
    .description(
      'List unfinished jobs by topic, partition and offset, with the first 1,024 bytes of each key and value. A delayed job waits ' +
        'for its DUE time or a retry; a failed one waits to be dead-lettered. Plain output lacks the ID and the LAST ERROR.',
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
    .option(
      '--search <text>',
      'only jobs whose name, key, ID, whole value or last error contains this, ignoring case',
      parseSearch,
    )
    .option('-n, --limit <count>', 'at most this many', (text) => parseWhole(text, 1, LIMIT_MAX), 100)
    .option('--after <job>', 'continue after this job', parseJob)
  addOutputOption(command)
  return addConnectOptions(command).action((groupId: string, options: JobsOptions) =>
    withClient(context, options, async (client) => {
      const { out, err } = context
      const { state, limit, after, search: text = '' } = options
      const queue = await getQueue(client, groupId)
      const { deadLetters, settings } = queue
      const { rows: jobs, next } = await finishSearch(
        context,
        searchJobs(client, groupId, { states: state && [state], text, limit, after }),
      )
      const priority = {
        name: 'priority',
        title: 'PRIORITY',
        value: (job: Job) => priorityOf(queue, job.topic),
      }
      const tableColumns =
        (settings.priorities?.length ?? 0) > 1 ? TABLE_COLUMNS.toSpliced(2, 0, priority) : TABLE_COLUMNS
      const objects = jobs.map((job) => ({ ...toJson(job), priority: priority.value(job) }))
      const format = outputFormat(options.output, out)
      if (format === 'json') await out.line(formatJson(objects))
      else if (format === 'ndjson') for (const object of objects) await out.line(jsonLine(object))
      else
        await printRows(
          out,
          format,
          format === 'table' ? tableColumns : COLUMNS,
          jobs,
          `The queue has no ${state ?? 'unfinished'} jobs${text === '' ? '' : ' that match'}`,
        )
      if (next !== null) await err.note(`There are more; continue with --after ${placeText(next)}`)
      if ((state === 'failed' || text !== '') && deadLetters)
        await err.note(
          `The queue also has ${counted(deadLetters, 'dead letter')}; ${text === '' ? 'list' : 'search'} them with \`${millraceCommand('queue dead-letters', groupId, text === '' ? '' : '--search TEXT')}\``,
        )
    }),
  )
}

export function cancelCommand(context: Context): Command {
  const command = new Command('cancel')
    .summary('cancel jobs')
    .description(
      'Finish jobs without running them. Their records stay in the topic, and other groups still receive them. ' +
        '--state and --all need a confirmation.',
    )
    .argument('<group>', 'queue name')
    .argument('[jobs...]', JOB_HELP, (text, earlier: QueueOffset[] | undefined) => [
      ...(earlier ?? []),
      parseJob(text),
    ])
    .addOption(new Option('--state <state>', 'every job in this state').choices(['waiting', 'delayed']))
    .option('--name <name>', 'the job with exactly this name, at every priority', parseSearch)
    .option('--all', 'every waiting and delayed job')
    .option('--running', 'with one job or --name: stop the job if it is running')
    .addOption(yesOption())
  return addConnectOptions(command).action((groupId: string, jobs: QueueOffset[], options: CancelOptions) => {
    const { state, name, all = false, running = false } = options
    if (running && name === undefined && jobs.length !== 1)
      throw new CommandError(
        EXIT.usage,
        'Cannot stop running jobs: expected one position, or --name',
        LIST_ADVICE,
      )
    if ([jobs.length > 0, name !== undefined, state !== undefined, all].filter(Boolean).length !== 1)
      throw new CommandError(
        EXIT.usage,
        'Cannot cancel jobs: expected either their positions, --name, --state or --all',
        LIST_ADVICE,
      )
    return withClient(context, options, async (client) => {
      const queue = await getQueue(client, groupId)
      if (name !== undefined) {
        const count = await cancelNamedJobs(client, queue, name, running)
        if (count === 0) throw notFound('cancel', name)
        await context.out.line(`Cancelled ${counted(count, 'job')} of queue ${printable(groupId)}`)
      } else if (jobs.length === 1) {
        if (!(await client.admin().cancelJob(groupId, jobs[0]!, { running })))
          throw notFound('cancel', jobs[0]!)
        await context.out.line(`Cancelled job ${placeText(jobs[0]!)} of queue ${printable(groupId)}`)
      } else if (jobs.length > 1) await cancelMany(context, client, groupId, jobs)
      else {
        const states = state === undefined ? (['waiting', 'delayed'] as const) : [state]
        const effect = `This cancels every ${states.join(' and ')} job of queue ${groupId}`
        await requireConfirmation(context, options, { action: 'cancel jobs', effect })
        await cancelMany(context, client, groupId, { states })
      }
    })
  })
}

export function runNowCommand(context: Context): Command {
  const command = new Command('run-now')
    .summary('end the delay or retry backoff of a job')
    .description(
      'Make a delayed job due at once. A pause, a rate limit and the order of its key still apply.',
    )
    .argument('<group>', 'queue name')
    .argument('<job>', JOB_HELP, parseJob)
  return addConnectOptions(command).action((groupId: string, job: QueueOffset, options: ConnectOptions) =>
    withClient(context, options, async (client) => {
      await getQueue(client, groupId)
      if (!(await client.admin().runJobNow(groupId, job))) throw notFound('run', job)
      await context.out.line(`Job ${placeText(job)} of queue ${printable(groupId)} is due now`)
    }),
  )
}

export function rescheduleCommand(context: Context): Command {
  const command = new Command('reschedule')
    .summary('move the due time of a job')
    .description(
      'Give a waiting or delayed job an earlier or later due time. It keeps its name and its count of deliveries.',
    )
    .argument('<group>', 'queue name')
    .argument('<job>', JOB_HELP, parseJob)
    .option('--in <duration>', 'this long from now, such as 2h', parseDuration)
    .option('--at <time>', 'at this time, such as 2030-01-31T12:00', parseDate)
  return addConnectOptions(command).action(
    (groupId: string, job: QueueOffset, options: RescheduleOptions) => {
      if ((options.in === undefined) === (options.at === undefined))
        throw new CommandError(
          EXIT.usage,
          'Cannot reschedule the job: expected either --in or --at',
          'For example, add --in 2h',
        )
      return withClient(context, options, async (client) => {
        await getQueue(client, groupId)
        const due = new Date(options.at ?? Date.now() + options.in!)
        if (!(await client.admin().rescheduleJob(groupId, job, due))) throw notFound('reschedule', job)
        await context.out.line(
          `Job ${placeText(job)} of queue ${printable(groupId)} is due at ${due.toISOString()}`,
        )
      })
    },
  )
}

/**
 * Cancels jobs. Failing to cancel an explicitly named job is an error. For a selection it is not, because the job may simply have
 * started meanwhile.
 */
async function cancelMany(
  { out, err }: Context,
  client: Client,
  groupId: string,
  jobs: QueueOffset[] | JobSelection,
): Promise<void> {
  const { cancelledCount, missing, started } = await client.admin().cancelJobs(groupId, jobs)
  await out.line(`Cancelled ${counted(cancelledCount, 'job')} of queue ${printable(groupId)}`)
  const left = [...started, ...missing]
  if (left.length === 0) return
  const cause = `${started.length} started, ${missing.length} finished or missing`
  const message = `Cannot cancel ${counted(left.length, 'job')}, such as ${placeText(left[0]!)}: ${cause}`
  if (Array.isArray(jobs))
    throw new CommandError(started.length > 0 ? EXIT.failed : EXIT.notFound, message, LIST_ADVICE)
  await err.note(message)
}

function notFound(verb: string, job: QueueOffset | string): CommandError {
  return new CommandError(
    EXIT.notFound,
    `Cannot ${verb} job ${typeof job === 'string' ? JSON.stringify(job) : placeText(job)}: it is finished, or does not exist`,
    LIST_ADVICE,
  )
}

/** Parses an absolute time. Durations are rejected, because `parseTime` would read them as a time in the past. */
function parseDate(text: string): number {
  if (!/^\d{4}-|^\d+$/.test(text))
    throw new InvalidArgumentError('Expected a time such as 2030-01-31T12:00. For a duration, use --in.')
  return parseTime(text, 0)
}

export function parseJob(text: string): QueueOffset {
  const place = parsePlace(text)
  if (place === null) throw new InvalidArgumentError('Expected topic:partition:offset, such as emails:0:17.')
  return place
}

function toJson(job: Job): object {
  const { topic, partition, state, deliveryCount, dueMs, memberId, valueBytes, id = null, error = null } = job
  // Omit `headers`, which a job listing does not include.
  const record = { ...toRecordObject({ ...job, headers: [] }), headers: undefined }
  return {
    job: placeText(job),
    topic,
    partition,
    ...record,
    valueBytes,
    state,
    deliveryCount,
    dueMs,
    memberId,
    id,
    error,
  }
}
