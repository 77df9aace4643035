/** `millrace schema …`: the command tree, and the commands that change the registry. */
import { Command, Option } from 'commander'
import type {
  CompatibilityLevel,
  CompatibilityPolicy,
  RegistryMode,
  SchemaSettings,
} from '../../src/index.ts'
import { findNameMistake } from '../../src/inspection/typing-mistakes.ts'
import { addConnectOptions, withClient, type ConnectOptions, type OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { requireConfirmation, yesOption } from '../terminal/confirm.ts'
import { addOutputOption, outputFormat, printFields, type Column } from '../terminal/output.ts'
import { printable } from '../terminal/terminal.ts'
import { parseVersion } from './registry-flags.ts'
import { addSchemaFile, readSchemaFile, type SchemaFileFlags } from './schema-file.ts'
import { importCommand } from './schema-import.ts'
import { diffCommand, getCommand, listCommand, VERSION_COLUMNS } from './schema-view.ts'

interface ConfigureOptions extends OutputOptions {
  readonly compatibility?: string
  readonly policy?: string
  readonly mode?: string
}

const LEVELS = [
  'backward',
  'backward-transitive',
  'forward',
  'forward-transitive',
  'full',
  'full-transitive',
  'none',
]

const SETTING_COLUMNS: readonly Column<SchemaSettings>[] = [
  { name: 'compatibility', title: 'Compatibility', value: ({ compatibility = 'BACKWARD' }) => compatibility },
  {
    name: 'compatibilityPolicy',
    title: 'Policy',
    value: ({ compatibilityPolicy = 'STRICT' }) => compatibilityPolicy,
  },
  { name: 'mode', title: 'Mode', value: ({ mode = 'READWRITE' }) => mode },
]

export function schemaCommand(context: Context): Command {
  const command = new Command('schema').description(
    'Manage the Avro, Protobuf and JSON schemas of the schema registry',
  )
  for (const create of [
    listCommand,
    getCommand,
    registerCommand,
    checkCommand,
    diffCommand,
    configureCommand,
    deleteCommand,
    importCommand,
  ])
    command.addCommand(create(context))
  return command
}

function registerCommand(context: Context): Command {
  const command = new Command('register')
    .summary('add a version to a subject')
    .description(
      'Add a schema to a subject as its next version, if it is compatible. A schema that the subject has already keeps its version and ID.',
    )
  addOutputOption(addSchemaFile(command))
  return addConnectOptions(command).action(
    async (subject: string, file: string, options: OutputOptions & SchemaFileFlags) => {
      const definition = await readSchemaFile(context, file, options)
      await withClient(context, options, async (client) => {
        const mistake = findNameMistake(subject)
        if (mistake !== null && !(await client.schemas().listSubjects()).includes(subject))
          throw new CommandError(EXIT.usage, `Cannot create the subject: ${mistake}`)
        await client.schemas().register(subject, definition)
        const version = await client.schemas().lookUp(subject, definition)
        await printFields(context.out, outputFormat(options.output, context.out), VERSION_COLUMNS, version)
      })
    },
  )
}

function checkCommand(context: Context): Command {
  const command = new Command('check')
    .summary('test whether a schema is valid and compatible')
    .description(
      "Test a schema at the subject's compatibility level without registering it. Prints the reasons and exits with 1 if it is incompatible.",
    )
    .option('--against <version>', 'compare with this version only', parseVersion)
  return addConnectOptions(addSchemaFile(command)).action(
    async (
      subject: string,
      file: string,
      options: ConnectOptions & SchemaFileFlags & { readonly against?: number | 'latest' },
    ) => {
      const definition = await readSchemaFile(context, file, options)
      const reasons = await withClient(context, options, (client) =>
        client.schemas().check(subject, definition, { version: options.against }),
      )
      await context.out.line(
        `${reasons.length === 0 ? 'Compatible' : 'Incompatible'} with ${printable(subject)}`,
      )
      for (const reason of reasons) await context.out.line(`  ${printable(reason)}`)
      if (reasons.length > 0) context.exitCode = EXIT.failed
    },
  )
}

function configureCommand(context: Context): Command {
  const command = new Command('configure')
    .summary('show or set the compatibility level and mode')
    .description(
      'Set the given settings of a subject, or without one the defaults of the registry. Prints the settings in effect.',
    )
    .argument('[subject]', 'subject name')
    .addOption(
      new Option('--compatibility <level>', 'what a new version must be compatible with').choices(LEVELS),
    )
    .addOption(
      new Option(
        '--policy <name>',
        'for JSON Schema; lenient allows adding a property to an open object',
      ).choices(['strict', 'lenient']),
    )
    .addOption(
      new Option('--mode <mode>', 'which writes are accepted').choices([
        'readwrite',
        'readonly',
        'readonly-override',
        'import',
      ]),
    )
  return addConnectOptions(addOutputOption(command)).action(
    (subject: string | undefined, options: ConfigureOptions) =>
      withClient(context, options, async (client) => {
        const registry = client.schemas()
        const constant = (text: string | undefined): string | undefined =>
          text?.toUpperCase().replace('-', '_')
        await registry.setSettings(subject ?? null, {
          compatibility: constant(options.compatibility) as CompatibilityLevel | undefined,
          compatibilityPolicy: constant(options.policy) as CompatibilityPolicy | undefined,
          mode: constant(options.mode) as RegistryMode | undefined,
        })
        const global = await registry.getSettings(null)
        const own = subject === undefined ? {} : await registry.getSettings(subject)
        const settings = {
          ...global,
          ...own,
          ...(global.mode === 'READONLY_OVERRIDE' && { mode: global.mode }),
        }
        await printFields(context.out, outputFormat(options.output, context.out), SETTING_COLUMNS, settings)
      }),
  )
}

function deleteCommand(context: Context): Command {
  const command = new Command('delete')
    .summary('delete a subject or one of its versions')
    .description(
      'Soft-delete a subject or version: it is hidden, and its records can still be decoded. ' +
        '--permanent then removes it, which needs a confirmation or --yes.',
    )
    .argument('<subject>', 'subject name')
    .argument('[version]', 'a number or latest (default: all versions)', parseVersion)
    .option('--permanent', 'remove what is soft-deleted; records with its ID can no longer be decoded')
    .addOption(yesOption())
  return addConnectOptions(command).action(
    async (
      subject: string,
      version: number | 'latest' | undefined,
      options: ConnectOptions & { readonly permanent?: boolean; readonly yes?: boolean },
    ) => {
      const { permanent = false } = options
      const effect = `This permanently deletes ${version === undefined ? '' : `version ${version} of `}${subject}, whose records can then no longer be decoded`
      const deleted = await withClient(context, options, async (client) => {
        if (permanent) await requireConfirmation(context, options, { action: 'delete schemas', effect })
        return client.schemas().delete(subject, { version, permanent })
      })
      await context.out.line(
        `${permanent ? 'Permanently deleted' : 'Soft-deleted'} ${deleted.length === 1 ? 'version' : 'versions'} ${deleted.join(', ')} of ${printable(subject)}`,
      )
    },
  )
}
