/** Shared by `tail` and `consume`: the output flags, start positions, and a clean exit on Ctrl-C or a closed pipe. */
import { InvalidArgumentError, Option, type Command } from 'commander'
import type { Assignment, Client, Consumer, StartPosition, TopicPartition } from '../../src/index.ts'
import type { Position } from '../arguments.ts'
import { withClient, type ConnectOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { codeOf, CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { placeOf } from '../group/group-view.ts'
import { onInterrupt } from '../interrupts.ts'
import { resolvePosition } from '../offsets.ts'
import type { Notices } from '../terminal/notices.ts'
import { addRegistryOption, openRegistry, type RegistryFlags } from '../schema/registry-flags.ts'
import {
  decodingPrinter,
  recordDecoder,
  refusingDecoder,
  selectRecords,
  type Decode,
} from './record-decoding.ts'
import { PRESETS, type ShownRecord } from './record-format.ts'
import { recordPrinter, type PrinterOptions, type RecordPrinter } from './record-printer.ts'
import { parseFilter, type RecordFilter } from './record-filter.ts'
import { listRanges } from '../../src/transfer/partition-ranges.ts'

const ISOLATIONS = ['read_uncommitted', 'read_committed'] as const

export interface IsolationOptions {
  readonly isolation: (typeof ISOLATIONS)[number]
}

interface DecodingOptions extends RegistryFlags {
  readonly decode?: boolean
}

export interface Reading extends IsolationOptions {
  readonly context: Context
  readonly client: Client
  readonly printer: RecordPrinter
  /** The records that pass `--filter`. */
  readonly select: (records: readonly ShownRecord[]) => Promise<readonly ShownRecord[]>
  readonly notices: Notices
  /** Aborted by Ctrl-C. */
  readonly signal: AbortSignal
}

export function addIsolationOption(command: Command): Command {
  return command.addOption(
    new Option('--isolation <level>', 'read_committed skips aborted transactions and waits for open ones')
      .choices(ISOLATIONS)
      .default('read_committed'),
  )
}

export function addPrinterOptions(command: Command): Command {
  const placeholders =
    '%t topic, %p partition, %o offset, %T time, %k key, %v or %s value, %h headers, \\n, \\t'
  return command
    .addOption(
      new Option('-f, --format <format>', `${placeholders}; or ${[...PRESETS.keys()].join(', ')}`).conflicts(
        'output',
      ),
    )
    .option(
      '--filter <condition>',
      'only records where key, value, header.NAME or value.FIELD is (=), is not (!=) or contains (~) a text; may be repeated',
      parseFilter,
    )
    .addOption(new Option('-o, --output <format>', 'print records as JSON').choices(['json', 'ndjson']))
}

export function addDecodingOptions(command: Command): Command {
  return addRegistryOption(
    command
      .option(
        '--decode',
        'show keys and values that have a schema as JSON (default on a terminal, without -o)',
      )
      .option('--no-decode', 'show them as bytes'),
  )
}

/** Runs `read`, then completes the output. Ctrl-C is a normal exit. */
export async function withReading(
  context: Context,
  options: ConnectOptions &
    PrinterOptions &
    IsolationOptions &
    DecodingOptions & { readonly filter?: RecordFilter },
  read: (reading: Reading) => Promise<void>,
): Promise<void> {
  const printer = createPrinter(context, options)
  const interruption = new AbortController()
  const { signal } = interruption
  const release = onInterrupt(() => {
    interruption.abort()
    if (context.err.isTty) void context.err.line() // The terminal has echoed ^C on the current line.
  })
  // Look up `onBrokenPipe` on each call, because `withConsumer` replaces it.
  const unwatch = context.out.onReaderGone(() => context.onBrokenPipe())
  try {
    await withClient(context, options, (client, notices) => {
      // A pipe gets the raw bytes unless decoding is requested, so that `consume | produce` copies records.
      const isRequested = options.decode ?? options.registry !== undefined
      const decodes = options.decode ?? (isRequested || (context.out.isTty && options.output === undefined))
      const decoder = (verb: 'printing' | 'filtering'): Decode =>
        recordDecoder(context, openRegistry(context, client, options.registry), { isRequested, signal }, verb)
      const { filter } = options
      const [decode, refuse] = [filter && decoder('filtering'), refusingDecoder(context)]
      // Choose the decoding for `--filter`. A filter on a whole key or value compares the form that is printed. A filter on a
      // field of the value needs the value decoded, even if it is printed raw.
      const needsValue = options.decode !== false && filter?.hasField === true
      const forFilter: Decode = (record, part) =>
        (decodes || (needsValue && part === 'value') ? decode! : refuse)(record, part)
      return read({
        context,
        client,
        printer: decodes ? decodingPrinter(decoder('printing'), printer) : printer,
        select: (records) => (filter ? selectRecords(records, filter, forFilter) : Promise.resolve(records)),
        notices,
        signal,
        isolation: options.isolation,
      })
    })
  } catch (error) {
    if (!signal.aborted || codeOf(error) !== 'CLIENT_ABORTED') throw error
  } finally {
    release()
    unwatch()
  }
  await printer.end()
}

/** Closes the consumer after `read`, or when stdout closes, so that its group need not wait for a session timeout. */
export async function withConsumer(
  context: Context,
  consumer: { close(): Promise<void> },
  read: () => Promise<void>,
): Promise<void> {
  const exit = context.onBrokenPipe
  context.onBrokenPipe = () => void consumer.close().finally(exit)
  try {
    await read()
  } finally {
    await consumer.close()
    context.onBrokenPipe = exit
  }
}

export function toClientPosition(position: Position): StartPosition {
  if (position.kind === 'offset') return position.offset
  return position.kind === 'time' ? { timestamp: position.timestampMs } : position.kind
}

/** Where each partition starts. An offset outside a partition is clamped, with a note. */
export async function findStarts(
  { context, client, signal }: Reading,
  partitions: readonly TopicPartition[],
  from: Position,
): Promise<Required<Assignment>[]> {
  if (from.kind !== 'offset') return partitions.map((one) => ({ ...one, from: toClientPosition(from) }))
  const starts = await resolvePosition(client, await listRanges(client, partitions, { signal }), from)
  for (const { topic, partition, startOffset, endOffset, offset } of starts) {
    if (offset !== from.offset)
      await context.err.note(
        `${topic}-${partition} has offsets ${startOffset} to ${endOffset}; reading from ${offset}`,
      )
  }
  return starts.map(({ topic, partition, offset }) => ({ topic, partition, from: offset }))
}

/** @param scope - `topics` also reads partitions that are added later; `until-end` stops at the current end. */
export async function openConsumer(
  { client, signal, isolation }: Reading,
  starts: readonly Required<Assignment>[],
  scope: 'topics' | 'partitions' | 'until-end',
): Promise<Consumer> {
  const topics = [...new Set(starts.map(({ topic }) => topic))]
  const consumer = client.consumer(
    scope === 'topics' ? { topics, from: 'end', isolation } : { untilEnd: scope === 'until-end', isolation },
  )
  await consumer.ready({ signal })
  if (scope !== 'topics') {
    consumer.assign(starts)
    return consumer
  }
  const byPartition = new Map(starts.map((start) => [placeOf(start), start.from]))
  for (const partition of consumer.assignment) {
    // A partition that has no start offset here was added after the topic was described, so read it from the beginning.
    const from = byPartition.get(placeOf(partition)) ?? 'beginning'
    if (from !== 'end') consumer.seek(partition, from)
  }
  return consumer
}

function createPrinter(context: Context, options: PrinterOptions): RecordPrinter {
  try {
    return recordPrinter(context, options)
  } catch (error) {
    if (!(error instanceof InvalidArgumentError)) throw error
    throw new CommandError(EXIT.usage, `Cannot use --format: ${error.message.replace(/\.$/, '')}`)
  }
}
