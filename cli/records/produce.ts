/** `millrace produce`: its flags, the checks before any input is read, and the mapping from a line to a record. */
import { access, constants, stat } from 'node:fs/promises'
import { Command, Option } from 'commander'
import { parseHeader, parsePartition, parseSeparator } from '../arguments.ts'
import { addConnectOptions, withClient, type ConnectOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { CommandError, codeOf, describeError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { selectPartitions } from '../offsets.ts'
import { ENCODINGS } from './input-encoding.ts'
import { inputError } from './input-error.ts'
import { parseJsonRecord, type InputRecord } from './input-json.ts'
import { INPUT_FORMATS } from './input-lines.ts'
import { checkJsonValue, isBlank } from './json-lines.ts'
import { findBytes } from './lines.ts'
import { addEncodingOptions, openEncoders, type Encode, type EncodingOptions } from './record-encoding.ts'
import { readTimestampCheck, type TimestampCheck } from './expired-records.ts'
import { Production, STDIN, type ProductionOptions, type RecordParser } from './production.ts'

interface ProduceOptions extends ConnectOptions, ProductionOptions, EncodingOptions {
  readonly key?: string
  readonly keySeparator?: string
  readonly header?: readonly (readonly [string, string])[]
  readonly partition?: number
  readonly keepPartition?: boolean
  readonly tombstone?: boolean
}

const OPENING_BRACKET = 0x5b

const INPUT_HELP = `
Input formats:
  auto    one record per line; detects a BOM, CRLF and UTF-16 in the first line
  text    one record per line of valid text; LF, CRLF and CR end a line, BOMs are removed
  raw     one record per line, byte for byte; only LF ends a line
  jsonl   JSON Lines: each line is a value and must be JSON; blank lines are skipped
  ndjson  the output of \`consume -o ndjson\`: keys, values, headers, timestamps
  whole   one record per file, byte for byte`

export function produceCommand(context: Context): Command {
  const command = new Command('produce')
    .description(
      'Write each line of the files, or of stdin, to a topic as a record. Empty lines are records too, except with -k or JSON input. ' +
        'Stops at the first record that fails. Ctrl-C writes the lines already read and stops.',
    )
    .argument('<topic>', 'an existing topic')
    .argument('[files...]', 'input files; - is stdin (default: stdin)')
    .addOption(
      new Option('-i, --input <format>', 'input format, see below').choices(INPUT_FORMATS).default('auto'),
    )
    .addOption(new Option('--encoding <name>', 'for UTF-16 input without a BOM').choices(ENCODINGS))
    .option('-k, --key-separator <text>', 'split each line into key and value; \\t is a tab', parseSeparator)
    .addOption(new Option('--key <text>', 'use this key for every record').conflicts('keySeparator'))
    .option('-Z, --tombstone', 'write empty values as null')
    .option('-H, --header <key=value>', 'add a header to every record; may be repeated', parseHeader)
    .option('-p, --partition <number>', 'write to this partition (default: chosen by key)', parsePartition)
    .addOption(
      new Option(
        '--keep-partition',
        'with --input ndjson, write each record to its original partition',
      ).conflicts('partition'),
    )
    .addOption(
      new Option('-z, --compression <codec>', 'batch compression')
        .choices(['none', 'gzip', 'snappy', 'lz4', 'zstd'])
        .default('none'),
    )
    .addOption(
      new Option('--acks <level>', 'wait for all in-sync replicas, the leader (1), or no acknowledgement (0)')
        .choices(['all', '1', '0'])
        .default('all'),
    )
    .option('-q, --quiet', 'print no progress or summary')
    .addHelpText('after', INPUT_HELP)
  return addConnectOptions(addEncodingOptions(command)).action(
    async (topic: string, files: string[], options: ProduceOptions) => {
      checkFlags(options)
      for (const file of files) if (file !== STDIN) await checkFile(file)
      await withClient(context, options, async (client) => {
        const { partition } = options
        const partitions = await selectPartitions(
          client,
          topic,
          partition === undefined ? undefined : [partition],
        )
        const parse = recordParser(
          topic,
          partitions.length,
          options,
          await openEncoders(context, client, topic, options),
          options.input === 'ndjson' ? await readTimestampCheck(client, topic) : null,
        )
        await new Production(context, topic, options, parse).run(client, files.length > 0 ? files : [STDIN])
      })
    },
  )
}

function checkFlags({ input, encoding, keySeparator, keepPartition }: ProduceOptions): void {
  const conflict = (flag: string, cause: string): CommandError =>
    new CommandError(EXIT.usage, `Cannot use ${flag} with --input ${input}: ${cause}`)
  if (keySeparator !== undefined && input === 'ndjson')
    throw conflict('--key-separator', 'each record has a "key" field')
  if (keepPartition === true && input !== 'ndjson')
    throw conflict('--keep-partition', 'it requires --input ndjson')
  if (encoding !== undefined && (input === 'raw' || input === 'whole'))
    throw conflict('--encoding', 'this format is never decoded')
}

async function checkFile(file: string): Promise<void> {
  try {
    await access(file, constants.R_OK)
  } catch (error) {
    const { exitCode, message } = describeError(error)
    throw new CommandError(
      exitCode,
      `Cannot read ${file}: ${codeOf(error) === 'ENOENT' ? 'no such file' : message}`,
    )
  }
  if ((await stat(file)).isDirectory())
    throw new CommandError(EXIT.usage, `Cannot read ${file}: it is a directory`)
}

function recordParser(
  topic: string,
  partitionCount: number,
  options: ProduceOptions,
  encode: Readonly<Record<'key' | 'value', Encode>>,
  checkTimestamp: TimestampCheck | null,
): RecordParser {
  const { header, tombstone = false, keepPartition = false } = options
  const parse = options.input === 'ndjson' ? parseJsonRecord : lineParser(options)
  return (line, note) => {
    const record = parse(line, note)
    if (record === null) return null
    const { key, value, headers, timestamp, partition } = record
    checkTimestamp?.(timestamp)
    if (keepPartition && partition === undefined)
      throw inputError('--keep-partition requires a "partition" field')
    if (keepPartition && partition! >= partitionCount)
      throw inputError(
        `${topic} has no partition ${partition!}`,
        'Add partitions with `millrace topic alter`, or omit --keep-partition',
      )
    return {
      topic,
      partition: keepPartition ? partition : options.partition,
      key: encode.key(options.key ?? key),
      value: encode.value(tombstone && value?.length === 0 ? null : value),
      headers: headers === undefined ? header : [...headers, ...(header ?? [])],
      timestamp,
    }
  }
}

function lineParser({
  input,
  keySeparator,
  tombstone = false,
  encode = false,
}: ProduceOptions): (line: Uint8Array, note: (text: string) => void) => InputRecord | null {
  const separator = keySeparator === undefined ? null : Buffer.from(keySeparator)
  const split = (line: Uint8Array): InputRecord | null => {
    if (separator === null) return { key: null, value: line }
    const at = findBytes(line, separator)
    return at < 0 ? null : { key: line.subarray(0, at), value: line.subarray(at + separator.length) }
  }
  const notesBlanks = input === 'auto' || input === 'text'
  return (line, note) => {
    if ((input === 'jsonl' || (encode && !tombstone)) && isBlank(line)) return null
    const record = split(line)
    if (record === null) {
      if (input === 'whole' || !isBlank(line))
        throw inputError(`it has no key separator ${JSON.stringify(keySeparator)}`)
      note('skipping blank lines, because they have no key')
    } else if (input === 'jsonl') {
      if (!tombstone || record.value!.length > 0) checkJsonValue(record.value!)
      if (line[0] === OPENING_BRACKET && separator === null)
        note("writing each JSON array as one record; to write its elements, convert it with `jq -c '.[]'`")
    } else if (notesBlanks && separator === null && !tombstone && isBlank(line)) {
      note('writing blank lines as empty records; for JSON Lines, use --input jsonl to skip them')
    }
    return record
  }
}
