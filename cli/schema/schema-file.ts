/** Reads the schema that `register` and `check` are given. */
import { createReadStream } from 'node:fs'
import { InvalidArgumentError, Option, type Command } from 'commander'
import { decodeText, findCodeFault } from '../../src/base/decode-text.ts'
import type { SchemaDefinition, SchemaReference, SchemaType } from '../../src/index.ts'
import type { Context } from '../context.ts'
import { codeOf, CommandError, describeError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { refuseFault } from '../security/secret-input.ts'
import { parseId } from './registry-flags.ts'

export interface SchemaFileFlags {
  readonly type?: Lowercase<SchemaType>
  readonly reference?: readonly SchemaReference[]
  readonly normalize?: boolean
}

/** The file size limit, which allows for the largest schema in UTF-16 with a byte order mark and CRLF. */
const FILE_BYTES_MAX = 4 * 1024 * 1024 + 2

export function addSchemaFile(command: Command): Command {
  return command
    .argument('<subject>', 'by convention TOPIC-value or TOPIC-key')
    .argument('<file>', 'the schema, in UTF-8 or UTF-16; - is stdin')
    .addOption(
      new Option(
        '--type <format>',
        'default: avro for .avsc, protobuf for .proto, json for a file with "$schema" or "properties"',
      ).choices(['avro', 'protobuf', 'json']),
    )
    .option(
      '--reference <name=subject[:version]>',
      'a registered schema that this one uses (repeatable; default: its latest version)',
      parseReference,
    )
    .option('--normalize', 'ignore the order of attributes, Protobuf fields and references')
}

export async function readSchemaFile(
  context: Context,
  file: string,
  flags: SchemaFileFlags,
): Promise<SchemaDefinition> {
  const chunks: Buffer[] = []
  let size = 0
  try {
    for await (const chunk of (file === '-'
      ? context.input
      : createReadStream(file)) as AsyncIterable<Buffer>) {
      chunks.push(chunk)
      size += chunk.length
      if (size > FILE_BYTES_MAX) break
    }
  } catch (error) {
    const cause =
      codeOf(error) === 'ENOENT'
        ? 'no such file'
        : codeOf(error) === 'EISDIR'
          ? 'it is a directory'
          : describeError(error).message
    throw new CommandError(describeError(error).exitCode, `Cannot read ${file}: ${cause}`)
  }
  if (size > FILE_BYTES_MAX)
    throw new CommandError(
      EXIT.usage,
      `Cannot read ${file}: a schema may have 1 MiB`,
      'Split it with references',
    )
  const bytes = Buffer.concat(chunks)
  refuseFault(file === '-' ? 'stdin' : file, findCodeFault(bytes))
  const schema = decodeText(bytes)
  const type = (flags.type?.toUpperCase() as SchemaType | undefined) ?? guessType(file, schema)
  return { type, schema, references: flags.reference, normalize: flags.normalize }
}

function guessType(file: string, text: string): SchemaType {
  if (/\.avsc$/i.test(file)) return 'AVRO'
  if (/\.proto$/i.test(file) || /^\W*(syntax|edition)\s*=/.test(text)) return 'PROTOBUF'
  if (/"\$schema"\s*:/.test(text)) return 'JSON'
  if (/"(fields|symbols)"\s*:\s*\[/.test(text)) return 'AVRO'
  if (/"properties"\s*:\s*\{/.test(text)) return 'JSON'
  throw new CommandError(
    EXIT.usage,
    `Cannot tell the format of ${file === '-' ? 'the input' : file}`,
    'Pass --type avro, protobuf or json',
  )
}

function parseReference(text: string, previous: readonly SchemaReference[] = []): readonly SchemaReference[] {
  const [, name, subject, version = 'latest'] = /^([^=]+)=(.+?)(?::(\d+|latest))?$/.exec(text) ?? []
  if (name === undefined || subject === undefined)
    throw new InvalidArgumentError('Expected NAME=SUBJECT or NAME=SUBJECT:VERSION.')
  return [...previous, { name, subject, version: version === 'latest' ? -1 : parseId(version) }]
}
