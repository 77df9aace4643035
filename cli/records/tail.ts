/**
 * `millrace tail`: prints the last records of a topic, then follows it until Ctrl-C.
 *
 * One consumer reads the backlog to the end of the log. A second starts exactly there, so no record is repeated or skipped.
 */
import { Command, Option } from 'commander'
import type { Assignment, Consumer, TopicPartition } from '../../src/index.ts'
import { parseFrom, parsePartitions, parseTime, parseWhole } from '../arguments.ts'
import type { Position } from '../arguments.ts'
import { addConnectOptions, withTopic } from '../connect.ts'
import type { ConnectOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { listRanges, selectPartitions } from '../offsets.ts'
import { Backlog } from './backlog.ts'
import {
  addPrinterOptions,
  findStarts,
  openConsumer,
  toClientPosition,
  withConsumer,
  withReading,
} from './reading.ts'
import type { Reading } from './reading.ts'
import type { PrinterOptions } from './record-printer.ts'

const LAST_COUNT = 10
/** The records of `--last` are sorted in memory. `--from` has no limit. */
const LAST_COUNT_MAX = 10_000

interface TailOptions extends ConnectOptions, PrinterOptions {
  readonly last?: number
  readonly from?: Position
  readonly since?: number
  readonly partitions?: readonly number[]
  readonly group?: string
  readonly exitAtEnd?: boolean
}

export function tailCommand(context: Context): Command {
  const command = new Command('tail')
    .description(
      'Print the last records of a topic in timestamp order, then follow it until Ctrl-C. ' +
        'In a pipe, prints only the values, byte for byte. To read a whole topic or a range, use `millrace consume`.',
    )
    .argument('<topic>', 'topic name')
    .addOption(
      new Option('-n, --last <count>', `records to show before following (default: ${LAST_COUNT})`)
        .argParser((text) => parseWhole(text, 0, LAST_COUNT_MAX))
        .conflicts(['from', 'since']),
    )
    .addOption(
      new Option(
        '--from <position>',
        'earliest, latest, an offset, or a time such as 2026-01-31T12:00 or 15m',
      )
        .argParser((text) => parseFrom(text, Date.now()))
        .conflicts('since'),
    )
    .option('--since <time>', 'start at this time, such as 15m', (text) => parseTime(text, Date.now()))
    .option('-p, --partitions <list>', 'only these partitions, such as 0 or 0,2-4', parsePartitions)
    .addOption(
      new Option(
        '-g, --group <name>',
        'join a consumer group and commit the printed records; --from (default: latest) applies to partitions without a committed offset',
      ).conflicts(['last', 'partitions', 'exitAtEnd']),
    )
    .option('-e, --exit-at-end', 'stop at the end instead of following')
  addPrinterOptions(command)
  return addConnectOptions(command).action((topic: string, options: TailOptions) =>
    withReading(context, options, (reading) =>
      withTopic(reading.client, topic, () => tail(reading, topic, options)),
    ),
  )
}

async function tail(reading: Reading, topic: string, options: TailOptions): Promise<void> {
  const { client, signal } = reading
  const { group, since, last = LAST_COUNT, exitAtEnd = false } = options
  const from: Position | undefined = since === undefined ? options.from : { kind: 'time', timestampMs: since }
  const partitions = await selectPartitions(client, topic, options.partitions, { signal })
  if (group !== undefined) {
    await follow(
      reading,
      client.consumer({ group, topics: [topic], from: toClientPosition(from ?? { kind: 'end' }) }),
    )
    return
  }
  const starts =
    from === undefined
      ? await printLast(reading, partitions, last)
      : await findStarts(reading, partitions, from)
  if (from === undefined && exitAtEnd) return
  const scope = exitAtEnd ? 'until-end' : options.partitions === undefined ? 'topics' : 'partitions'
  await follow(reading, await openConsumer(reading, starts, scope))
}

/** @returns The offset at which each partition continues. */
async function printLast(
  reading: Reading,
  partitions: readonly TopicPartition[],
  count: number,
): Promise<Required<Assignment>[]> {
  const { context, client, printer, signal } = reading
  const ranges = await listRanges(client, partitions, { signal })
  const ends = new Map(ranges.map(({ partition, endOffset }) => [partition, endOffset]))
  const starts = ranges.flatMap(({ topic, partition, startOffset, endOffset }) => {
    const from = Math.max(startOffset, endOffset - count)
    return from < endOffset ? [{ topic, partition, from }] : []
  })
  if (starts.length > 0) {
    const backlog = new Backlog(count)
    const consumer = await openConsumer(reading, starts, 'until-end')
    await withConsumer(context, consumer, async () => {
      for await (const { records, partition, nextOffset } of consumer.batches({ signal })) {
        for (const record of records) backlog.add(record)
        ends.set(partition, Math.max(nextOffset, ends.get(partition)!))
      }
    })
    await printer.print(backlog.take())
  }
  return partitions.map((one) => ({ ...one, from: ends.get(one.partition)! }))
}

/** In a group, requesting the next batch marks the previous one for commit, so only printed records are committed. */
function follow(
  { context, printer, notices, signal }: Reading,
  consumer: Pick<Consumer, 'batches' | 'close'>,
): Promise<void> {
  return withConsumer(context, consumer, async () => {
    for await (const { records } of consumer.batches({ signal })) {
      notices.recovered()
      await printer.print(records)
    }
  })
}
