/** Encodes the JSON keys and values of `produce` with registered schemas. */
import { isUtf8 } from 'node:buffer'
import type { Command } from 'commander'
import type { Client } from '../../src/index.ts'
import type { Context } from '../context.ts'
import { codeOf, CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import {
  addRegistryOption,
  openRegistry,
  parseVersion,
  type RegistryFlags,
} from '../schema/registry-flags.ts'
import { inputError } from './input-error.ts'

export interface EncodingOptions extends RegistryFlags {
  readonly encode?: boolean
  readonly encodeKey?: boolean
  readonly subject?: string
  readonly schemaVersion?: number | 'latest'
  readonly message?: string
}

export type Encode = (json: Uint8Array | string | null) => Uint8Array | string | null

export function addEncodingOptions(command: Command): Command {
  return addRegistryOption(
    command
      .option('--encode', 'values are JSON: encode them with the latest schema of TOPIC-value')
      .option('--encode-key', 'keys are JSON: encode them with the latest schema of TOPIC-key')
      .option('--subject <name>', 'with --encode, use this subject')
      .option('--schema-version <number>', 'with --encode, use this version', parseVersion)
      .option('--message <name>', "with --encode, use this Protobuf message (default: the file's first)"),
  )
}

export async function openEncoders(
  context: Context,
  client: Client,
  topic: string,
  options: EncodingOptions,
): Promise<{ key: Encode; value: Encode }> {
  const { encode = false, encodeKey = false, subject, schemaVersion: version, message } = options
  if (!encode && (subject ?? version ?? message ?? (encodeKey ? undefined : options.registry)) !== undefined)
    throw new CommandError(
      EXIT.usage,
      'Cannot use --subject, --schema-version, --message or --registry without --encode',
    )
  const registry = openRegistry(context, client, options.registry)
  const keep: Encode = (bytes) => bytes
  return {
    key: encodeKey ? encoderOf('key', await registry.jsonEncoder({ subject: `${topic}-key` })) : keep,
    value: encode
      ? encoderOf(
          'value',
          await registry.jsonEncoder({ subject: subject ?? `${topic}-value`, version, message }),
        )
      : keep,
  }
}

function encoderOf(part: string, encode: (json: string) => Uint8Array): Encode {
  return (json) => {
    if (json === null) return null
    if (typeof json !== 'string' && !isUtf8(json)) throw inputError(`its ${part} is not valid UTF-8`)
    try {
      return encode(typeof json === 'string' ? json : new TextDecoder().decode(json))
    } catch (error) {
      if (codeOf(error) !== 'CLIENT_BAD_FORMAT') throw error
      throw inputError(
        `its ${part} does not fit the schema: ${(error as Error).message.replace(/^Cannot [^:]*: (at line 1, )?/, '')}`,
      )
    }
  }
}
