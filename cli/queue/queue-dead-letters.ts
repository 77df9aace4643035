/** `millrace queue dead-letters`, `redrive` and `discard`. */
import { Command, InvalidArgumentError } from 'commander'
import type { DeadLetter } from '../../src/index.ts'
import { parseCount, parseWhole } from '../arguments.ts'
import type { OutputOptions } from '../connect.ts'
import { addConnectOptions, withClient } from '../connect.ts'
import type { Context } from '../context.ts'
import { payloadText, toRecordObject } from '../records/record-format.ts'
import { counted } from '../terminal/format.ts'
import { addOutputOption, formatJson, jsonLine, outputFormat, printRows } from '../terminal/output.ts'
import type { Column } from '../terminal/output.ts'
import { printable } from '../terminal/terminal.ts'
import { getQueue, requireConfirmation } from './queue-view.ts'

type Place = Pick<DeadLetter, 'partition' | 'offset'>

interface Options extends OutputOptions {
  readonly limit?: number
  readonly only?: readonly Place[]
  readonly topic?: string
  readonly fencingToken?: number
  readonly yes?: boolean
}

const COLUMNS: readonly Column<DeadLetter>[] = [
  { name: 'timestamp', title: 'TIME', value: ({ timestamp }) => timestamp, unit: 'time' },
  { name: 'topic', title: 'TOPIC', value: ({ origin }) => origin.topic },
  { name: 'partition', title: 'PARTITION', value: ({ origin }) => origin.partition, unit: 'id' },
  { name: 'offset', title: 'OFFSET', value: ({ origin }) => origin.offset },
  { name: 'deliveryCount', title: 'DELIVERIES', value: ({ deliveryCount }) => deliveryCount },
  { name: 'reason', title: 'REASON', value: ({ reason }) => reason },
  { name: 'key', title: 'KEY', value: ({ key }) => payloadText(key) },
  { name: 'value', title: 'VALUE', value: ({ value }) => payloadText(value) },
  { name: 'error', title: 'ERROR', value: ({ error }) => error ?? null },
  { name: 'id', title: 'ID', value: idOf },
]

/** Characters of an error in a table. */
const ERROR_WIDTH = 60

/** A terminal truncates only the last column, so a table ends with the value and shortens the error. */
const TABLE_COLUMNS: readonly Column<DeadLetter>[] = [
  ...COLUMNS.filter(({ name }) => name === 'id'),
  ...COLUMNS.filter(({ name }) => name !== 'id' && name !== 'error').map((column) =>
    column.name === 'reason' ? { ...column, value: shortReasonOf } : column,
  ),
]

function shortReasonOf({ error, reason }: DeadLetter): string | null {
  if (error === undefined) return reason
  return error.length > ERROR_WIDTH ? `${error.slice(0, ERROR_WIDTH - 1)}…` : error
}

const parseLimit = (text: string): number => parseWhole(text, 1, 0x7fff_ffff)

const ONLY_HELP = 'only these, by the IDs that `queue dead-letters` shows, such as 0:17,0:21; may be repeated'

/** Its place in the dead-letter topic. */
function idOf({ partition, offset }: Place): string {
  return `${partition}:${offset}`
}

function parseIds(text: string, earlier: readonly Place[] = []): Place[] {
  const places = text.split(',').map((id) => {
    const match = /^(\d{1,9}):(\d{1,15})$/.exec(id.trim())
    if (match === null) throw new InvalidArgumentError('Expected partition:offset, such as 0:17.')
    return { partition: Number(match[1]), offset: Number(match[2]) }
  })
  return [...earlier, ...places]
}

export function deadLettersCommand(context: Context): Command {
  const command = new Command('dead-letters')
    .summary('show the dead letters of a queue')
    .description(
      "Show the dead letters that were neither redriven nor discarded, with the position of each original and the worker's error. A table shortens the error; -o json has all of it.",
    )
    .argument('<group>', 'queue name')
    .option('-n, --limit <count>', 'at most this many', parseLimit, 100)
    .option('--only <ids>', ONLY_HELP, parseIds)
  addOutputOption(command)
  return addConnectOptions(command).action((groupId: string, options: Options) =>
    withClient(context, options, async (client) => {
      const { out } = context
      await getQueue(client, groupId)
      const letters = await client
        .admin()
        .listDeadLetters(groupId, { limit: options.limit, only: options.only })
      const format = outputFormat(options.output, out)
      if (format === 'json') await out.line(formatJson(letters.map(toJson)))
      else if (format === 'ndjson') for (const letter of letters) await out.line(jsonLine(toJson(letter)))
      else
        await printRows(
          out,
          format,
          format === 'table' ? TABLE_COLUMNS : COLUMNS,
          letters,
          'The queue has no dead letters',
        )
    }),
  )
}

function toJson(letter: DeadLetter): object {
  const { topic, partition, origin, deliveryCount, reason, error = null } = letter
  return {
    topic,
    partition,
    ...toRecordObject(letter),
    origin,
    deliveryCount,
    reason,
    error,
    id: idOf(letter),
  }
}

export function redriveCommand(context: Context): Command {
  const command = new Command('redrive')
    .summary('send the dead letters of a queue back to their topics')
    .description(
      'Append dead letters to their original partitions as new records, which every group that reads the topic receives. ' +
        'An interruption loses nothing, but the next run may repeat some records. On a terminal, prompts for confirmation.',
    )
    .argument('<group>', 'queue name')
    .option('-n, --limit <count>', 'at most this many (default: all)', parseLimit)
    .option('--only <ids>', ONLY_HELP, parseIds)
    .option('-t, --topic <topic>', 'send them to this topic instead')
    .option(
      '--fencing-token <token>',
      'for a fenced topic: the token of its lock, such as $MILLRACE_LOCK_TOKEN',
      parseCount,
    )
    .option('-y, --yes', 'skip the confirmation prompt')
  return addConnectOptions(command).action((groupId: string, options: Options) =>
    withClient(context, options, async (client) => {
      const { limit, only, topic, fencingToken: token } = options
      const question = `Redrive ${selection(await getQueue(client, groupId), options)}?`
      await requireConfirmation(context, options, 'Cannot redrive dead letters', question)
      const count = await client.admin().redriveDeadLetters(groupId, { limit, only, topic, token })
      await context.out.line(`Redrove ${counted(count, 'dead letter')} of queue ${printable(groupId)}`)
    }),
  )
}

export function discardCommand(context: Context): Command {
  const command = new Command('discard')
    .summary('mark the dead letters of a queue as handled')
    .description(
      'Exclude dead letters from counts, listings and redrives. They stay in the dead-letter topic. On a terminal, prompts ' +
        'for confirmation.',
    )
    .argument('<group>', 'queue name')
    .option('-n, --limit <count>', 'at most this many (default: all)', parseLimit)
    .option('--only <ids>', ONLY_HELP, parseIds)
    .option('-y, --yes', 'skip the confirmation prompt')
  return addConnectOptions(command).action((groupId: string, options: Options) =>
    withClient(context, options, async (client) => {
      const { limit, only } = options
      const question = `Discard ${selection(await getQueue(client, groupId), options)}?`
      await requireConfirmation(context, options, 'Cannot discard dead letters', question)
      const count = await client.admin().discardDeadLetters(groupId, { limit, only })
      await context.out.line(`Discarded ${counted(count, 'dead letter')} of queue ${printable(groupId)}`)
    }),
  )
}

function selection(
  { deadLetters }: { readonly deadLetters: number | null },
  { limit = Infinity, only }: Options,
): string {
  if (only !== undefined) return counted(Math.min(limit, only.length), 'chosen dead letter')
  return deadLetters === null
    ? 'the dead letters'
    : `up to ${counted(Math.min(limit, deadLetters), 'dead letter')}`
}
