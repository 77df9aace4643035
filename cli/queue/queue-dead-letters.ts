/** `millrace queue dead-letters`, `redrive` and `discard`. */
import { Command } from 'commander'
import type { DeadLetter } from '../../src/index.ts'
import { parseWhole } from '../arguments.ts'
import type { OutputOptions } from '../cluster/broker.ts'
import { addConnectOptions, withClient } from '../connect.ts'
import type { Context } from '../context.ts'
import { payloadText, toRecordObject } from '../records/record-format.ts'
import { counted } from '../terminal/format.ts'
import { addOutputOption, formatJson, jsonLine, outputFormat, printRows } from '../terminal/output.ts'
import type { Column } from '../terminal/output.ts'
import { printable } from '../terminal/terminal.ts'
import { getQueue, requireConfirmation } from './queue-view.ts'

interface Options extends OutputOptions {
  readonly limit?: number
  readonly topic?: string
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
]

const parseLimit = (text: string): number => parseWhole(text, 1, 0x7fff_ffff)

export function deadLettersCommand(context: Context): Command {
  const command = new Command('dead-letters')
    .summary('show the dead letters of a queue')
    .description(
      'Show the dead letters that were neither redriven nor discarded, with the position of each original.',
    )
    .argument('<group>', 'queue name')
    .option('-n, --limit <count>', 'at most this many', parseLimit, 100)
  addOutputOption(command)
  return addConnectOptions(command).action((groupId: string, options: Options) =>
    withClient(context, options, async (client) => {
      const { out } = context
      await getQueue(client, groupId)
      const letters = await client.admin().listDeadLetters(groupId, { limit: options.limit })
      const format = outputFormat(options.output, out)
      if (format === 'json') await out.line(formatJson(letters.map(toJson)))
      else if (format === 'ndjson') for (const letter of letters) await out.line(jsonLine(toJson(letter)))
      else await printRows(out, format, COLUMNS, letters, 'The queue has no dead letters')
    }),
  )
}

function toJson(letter: DeadLetter): object {
  const { topic, partition, origin, deliveryCount, reason } = letter
  return { topic, partition, ...toRecordObject(letter), origin, deliveryCount, reason }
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
    .option('-t, --topic <topic>', 'send them to this topic instead')
    .option('-y, --yes', 'skip the confirmation prompt')
  return addConnectOptions(command).action((groupId: string, options: Options) =>
    withClient(context, options, async (client) => {
      const { limit, topic } = options
      const question = `Redrive ${selection(await getQueue(client, groupId), limit)}?`
      await requireConfirmation(context, options, 'Cannot redrive dead letters', question)
      const count = await client.admin().redriveDeadLetters(groupId, { limit, topic })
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
    .option('-y, --yes', 'skip the confirmation prompt')
  return addConnectOptions(command).action((groupId: string, options: Options) =>
    withClient(context, options, async (client) => {
      const { limit } = options
      const question = `Discard ${selection(await getQueue(client, groupId), limit)}?`
      await requireConfirmation(context, options, 'Cannot discard dead letters', question)
      const count = await client.admin().discardDeadLetters(groupId, { limit })
      await context.out.line(`Discarded ${counted(count, 'dead letter')} of queue ${printable(groupId)}`)
    }),
  )
}

function selection({ deadLetters }: { readonly deadLetters: number | null }, limit = Infinity): string {
  return deadLetters === null
    ? 'the dead letters'
    : `up to ${counted(Math.min(limit, deadLetters), 'dead letter')}`
}
