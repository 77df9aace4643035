/** `millrace kv …`: the command tree, and the commands for keys. */
import { isUtf8 } from 'node:buffer'
import { Command, Option } from 'commander'
import type { CompareAndSetResult, KeyCondition } from '../../src/index.ts'
import { parseCount, parseDuration } from '../arguments.ts'
import { addConnectOptions, withClient, type OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { onInterrupt } from '../interrupts.ts'
import { addOutputOption, outputFormat, printFields, printRows, type Column } from '../terminal/output.ts'
import { printable } from '../terminal/terminal.ts'
import { leaseCommands } from './kv-leases.ts'

interface Row {
  readonly key: string
  /** Null for a deletion. */
  readonly value: Buffer | null
  readonly revision: number
  readonly createRevision?: number
  readonly leaseId?: number | null
}

interface WriteOptions extends OutputOptions {
  readonly ifRevision?: number
  readonly ifValue?: string
  readonly ifToken?: number
  readonly ttl?: number
}

interface WatchOptions extends OutputOptions {
  readonly afterRevision?: number
  readonly initial?: boolean
}

/** The limit on a value read from stdin. It exceeds the key store's limit, so that the client reports an oversized value. */
const INPUT_BYTES_MAX = 1024 * 1024

const isBinary = ({ value }: Row): boolean => value !== null && !isUtf8(value)

const COLUMNS: readonly Column<Row>[] = [
  { name: 'key', title: 'KEY', value: (row) => row.key, style: () => 'bold' },
  { name: 'revision', title: 'REVISION', value: (row) => row.revision, unit: 'id' },
  {
    name: 'createRevision',
    title: 'CREATED',
    value: (row) => row.createRevision ?? null,
    unit: 'id',
    isDetail: true,
  },
  { name: 'leaseId', title: 'LEASE', value: (row) => row.leaseId ?? null, unit: 'id' },
  {
    name: 'encoding',
    title: 'ENCODING',
    value: (row) => (isBinary(row) ? 'base64' : 'utf8'),
    isDetail: true,
  },
  {
    name: 'value',
    title: 'VALUE',
    value: (row) => row.value?.toString(isBinary(row) ? 'base64' : 'utf8') ?? null,
  },
]

const WATCH_COLUMNS: readonly Column<Row>[] = [
  { name: 'type', title: 'TYPE', value: (row) => (row.value === null ? 'delete' : 'put') },
  ...COLUMNS,
]

export function kvCommand(context: Context): Command {
  const command = new Command('kv').description('Read, write and watch keys, and list locks and leases')
  const forKeys = [getCommand, putCommand, deleteCommand, listCommand, watchCommand].map((make) =>
    make(context),
  )
  for (const each of [...forKeys, ...leaseCommands(context)]) command.addCommand(each)
  return command
}

function getCommand(context: Context): Command {
  const command = new Command('get')
    .summary('print the value of a key')
    .description('Print the value of a key; in a pipe, its exact bytes. With -o, print its revisions too.')
    .argument('<key>', 'the key')
  addOutputOption(command)
  return addConnectOptions(command).action((key: string, options: OutputOptions) =>
    withClient(context, options, async (client) => {
      const { out } = context
      const entry = await client.keys().get(key)
      if (entry === null) throw missing('get', key)
      if (options.output !== undefined) await printFields(out, options.output, COLUMNS, entry)
      else if (out.isTty) await out.line(entry.value.toString().split('\n').map(printable).join('\n'))
      else await out.write(entry.value)
    }),
  )
}

function putCommand(context: Context): Command {
  const command = new Command('put')
    .summary('create or replace a key')
    .description('Create or replace a key, and print the revision of the change.')
    .argument('<key>', 'the key')
    .argument('[value]', 'the value (default: all of stdin)')
    .option('--ttl <time>', 'delete the key after this time, from 1s (default: never)', parseDuration)
  return addConnectOptions(addConditionOptions(command)).action(
    async (key: string, given: string | undefined, options: WriteOptions) => {
      const value = given ?? (await readInput(context))
      await withClient(context, options, async (client) => {
        const result = await client
          .keys()
          .compareAndSet(conditionsOf(key, options), [{ key, value, ttlMs: options.ttl }], {
            token: options.ifToken,
          })
        checkSucceeded('put', result)
        await context.out.line(String(result.revision))
      })
    },
  )
}

function deleteCommand(context: Context): Command {
  const command = new Command('delete')
    .summary('delete a key')
    .description('Delete a key.')
    .argument('<key>', 'the key')
  return addConnectOptions(addConditionOptions(command)).action((key: string, options: WriteOptions) =>
    withClient(context, options, async (client) => {
      const conditions = conditionsOf(key, options)
      const call = { token: options.ifToken }
      if (conditions.length > 0)
        checkSucceeded('delete', await client.keys().compareAndSet(conditions, [{ key, delete: true }], call))
      else if (!(await client.keys().delete(key, call))) throw missing('delete', key)
    }),
  )
}

function listCommand(context: Context): Command {
  const command = new Command('list')
    .summary('list keys by prefix')
    .description(
      'List the keys with a prefix, as of one revision. A value that is not UTF-8 is shown in base64.',
    )
    .argument('[prefix]', 'the start of the keys (default: all keys)', '')
  addOutputOption(command)
  return addConnectOptions(command).action((prefix: string, options: OutputOptions) =>
    withClient(context, options, async (client) => {
      const { entries } = await client.keys().list(prefix)
      await printRows(
        context.out,
        outputFormat(options.output, context.out),
        COLUMNS,
        entries,
        'No keys found',
      )
    }),
  )
}

function watchCommand(context: Context): Command {
  const command = new Command('watch')
    .summary('print changes of keys as they happen')
    .description('Print every change of the keys with a prefix, one per line, until Ctrl-C.')
    .argument('[prefix]', 'the start of the keys (default: all keys)', '')
    .option(
      '--after-revision <revision>',
      'resume after this revision (default: the current one)',
      parseCount,
    )
    .addOption(new Option('--initial', 'print the existing keys first').conflicts('afterRevision'))
    .addOption(
      new Option('-o, --output <format>', 'output format').choices(['plain', 'ndjson']).default('plain'),
    )
  return addConnectOptions(command).action((prefix: string, options: WatchOptions) =>
    withClient(context, options, async (client) => {
      const { out } = context
      const keys = client.keys()
      const print = (rows: readonly Row[]): Promise<void> =>
        printRows(out, options.output ?? 'plain', WATCH_COLUMNS, rows)
      const ending = new AbortController()
      const releases = [onInterrupt(() => ending.abort()), out.onReaderGone(() => ending.abort())]
      try {
        const listed = options.initial === true ? await keys.list(prefix) : null
        await print(listed?.entries ?? [])
        const afterRevision = listed?.revision ?? options.afterRevision
        for await (const { revision, changes } of keys.watch(prefix, {
          afterRevision,
          signal: ending.signal,
        }))
          await print(changes.map(({ key, entry }) => entry ?? { key, value: null, revision }))
      } finally {
        for (const release of releases) release()
      }
    }),
  )
}

function addConditionOptions(command: Command): Command {
  return command
    .option(
      '--if-revision <revision>',
      'only if the key has this revision; 0 if it must not exist',
      parseCount,
    )
    .option('--if-value <text>', 'only if the key has this value')
    .option(
      '--if-token <token>',
      'only if this token still holds its lock, such as $MILLRACE_LOCK_TOKEN',
      parseCount,
    )
}

function conditionsOf(key: string, { ifRevision, ifValue }: WriteOptions): KeyCondition<string>[] {
  return [
    ...(ifRevision === undefined ? [] : [{ key, revision: ifRevision }]),
    ...(ifValue === undefined ? [] : [{ key, value: ifValue }]),
  ]
}

function checkSucceeded(verb: string, result: CompareAndSetResult<unknown>): void {
  if (result.succeeded) return
  const state = result.current === null ? 'it does not exist' : `it has revision ${result.current.revision}`
  throw new CommandError(
    EXIT.failed,
    `Cannot ${verb} ${JSON.stringify(result.key)}: the condition is false; ${state}`,
  )
}

function missing(verb: string, key: string): CommandError {
  const message = `Cannot ${verb} ${JSON.stringify(key)}: it does not exist`
  return new CommandError(EXIT.notFound, message, 'List the keys with `millrace kv list`')
}

async function readInput({ input }: Context): Promise<Buffer> {
  if (input.isTTY === true)
    throw new CommandError(
      EXIT.usage,
      'Cannot put the key: no value was given',
      'Pass it as an argument, or pipe it in',
    )
  const chunks: Buffer[] = []
  let size = 0
  for await (const chunk of input as AsyncIterable<Buffer | string>) {
    chunks.push(Buffer.from(chunk))
    size += chunks.at(-1)!.length
    if (size > INPUT_BYTES_MAX) break
  }
  return Buffer.concat(chunks)
}
