/** `millrace schema list`, `get` and `diff`. */
import { Command, Option } from 'commander'
import type { SchemaDiffLine, SchemaRegistry, SchemaVersion } from '../../src/index.ts'
import { addConnectOptions, withClient, type ConnectOptions, type OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { codeOf, CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { addOutputOption, formatJson, outputFormat, printRows, type Column } from '../terminal/output.ts'
import { printable } from '../terminal/terminal.ts'
import { parseId, parseVersion } from './registry-flags.ts'

type Selector = number | 'latest' | undefined

/** Unchanged lines that are shown around a change. */
const CONTEXT_LINES = 3

export const VERSION_COLUMNS: readonly Column<SchemaVersion>[] = [
  { name: 'subject', title: 'SUBJECT', value: ({ subject }) => subject },
  { name: 'version', title: 'VERSION', unit: 'id', value: ({ version }) => version },
  { name: 'id', title: 'ID', unit: 'id', value: ({ id }) => id },
  { name: 'type', title: 'TYPE', value: ({ type }) => type },
]

export function listCommand(context: Context): Command {
  const command = new Command('list')
    .summary('list subjects, or the versions of one')
    .description('List the subjects with their latest versions, or all versions of one subject.')
    .argument('[subject]', 'subject name')
    .option('--deleted', 'include soft-deleted subjects and versions')
  return addConnectOptions(addOutputOption(command)).action(
    (subject: string | undefined, options: OutputOptions & { readonly deleted?: boolean }) =>
      withClient(context, options, async (client) => {
        const registry = client.schemas()
        const { deleted } = options
        const rows: (SchemaVersion & { readonly isDeleted: boolean })[] = []
        for (const name of subject === undefined ? await registry.listSubjects({ deleted }) : [subject]) {
          const versions =
            subject === undefined ? ['latest' as const] : await registry.listVersions(name, { deleted })
          const live = deleted === true ? await liveVersions(registry, name) : null
          for (const version of versions) {
            const found = await registry.getVersion(name, version, { deleted })
            rows.push({ ...found, isDeleted: live?.includes(found.version) === false })
          }
        }
        const state: Column<(typeof rows)[number]> = {
          name: 'isDeleted',
          title: 'DELETED',
          value: ({ isDeleted }) => isDeleted,
        }
        const whenEmpty = 'There are no subjects; add one with `millrace schema register SUBJECT FILE`'
        await printRows(
          context.out,
          outputFormat(options.output, context.out),
          [...VERSION_COLUMNS, ...(deleted === true ? [state] : [])],
          rows,
          whenEmpty,
        )
      }),
  )
}

export function getCommand(context: Context): Command {
  const command = new Command('get')
    .summary('print a schema')
    .description(
      'Print a version of a subject, or the schema with an ID. In a pipe, prints the text as it is stored.',
    )
    .argument('[subject]', 'subject name')
    .argument('[version]', 'a number or latest (default)', parseVersion)
    .option('--id <number>', 'the schema with this ID, instead of a subject', parseId)
    .option('--deleted', 'also find a soft-deleted version')
    .addOption(
      new Option('-o, --output <format>', 'print the schema with its ID, type and references').choices([
        'json',
      ]),
    )
  return addConnectOptions(command).action(
    async (
      subject: string | undefined,
      version: Selector,
      options: OutputOptions & { readonly id?: number; readonly deleted?: boolean },
    ) => {
      const { out } = context
      const { id, deleted, output } = options
      if ((subject === undefined) === (id === undefined))
        throw new CommandError(EXIT.usage, 'Cannot get a schema: expected either a subject or --id')
      await withClient(context, options, async (client) => {
        const registry = client.schemas()
        const found = await (subject === undefined
          ? registry.getSchema(id!)
          : registry.getVersion(subject, version, { deleted }))
        if (found.unchecked !== undefined && output !== 'json')
          await context.err.note(`this schema was imported unchecked: ${printable(found.unchecked)}`)
        if (output === 'json') await out.line(formatJson(found))
        else if (!out.isTty) await out.write(found.schema.endsWith('\n') ? found.schema : `${found.schema}\n`)
        else for (const { text } of await registry.diff(found, found)) await out.line(shown(text))
      })
    },
  )
}

export function diffCommand(context: Context): Command {
  const command = new Command('diff')
    .summary('show the differences between two versions')
    .description('Show the lines that differ between two versions of a subject.')
    .argument('<subject>', 'subject name')
    .argument('[from]', 'default: the version before the latest', parseVersion)
    .argument('[to]', 'default: latest', parseVersion)
  return addConnectOptions(command).action(
    (subject: string, from: Selector, to: Selector, options: ConnectOptions) =>
      withClient(context, options, async (client) => {
        const { out } = context
        const registry = client.schemas()
        const read = (version: Selector): Promise<SchemaVersion> =>
          registry.getVersion(subject, version, { deleted: typeof version === 'number' })
        const start = from ?? (await registry.listVersions(subject)).at(-2)
        if (start === undefined)
          throw new CommandError(EXIT.failed, `Cannot compare versions of ${subject}: it has only one`)
        const [before, after] = [await read(start), await read(to)]
        await out.line(
          out.style('red', `--- ${printable(subject)} version ${before.version} (ID ${before.id})`),
        )
        await out.line(
          out.style('green', `+++ ${printable(subject)} version ${after.version} (ID ${after.id})`),
        )
        const lines = await registry.diff(before, after)
        const isNearChange = (index: number): boolean =>
          lines
            .slice(Math.max(0, index - CONTEXT_LINES), index + CONTEXT_LINES + 1)
            .some(({ change }) => change !== 'none')
        for (const [index, line] of lines.entries()) {
          if (isNearChange(index)) await out.line(styled(context, line))
          else if (index === 0 || isNearChange(index - 1)) await out.line(out.style('dim', '  ...'))
        }
      }),
  )
}

function styled({ out }: Context, { change, text }: SchemaDiffLine): string {
  if (change === 'none') return `  ${shown(text)}`
  return change === 'added' ? out.style('green', `+ ${shown(text)}`) : out.style('red', `- ${shown(text)}`)
}

function shown(line: string): string {
  return printable(line.replaceAll('\t', '  '))
}

async function liveVersions(registry: SchemaRegistry, subject: string): Promise<number[]> {
  try {
    return await registry.listVersions(subject)
  } catch (error) {
    if (codeOf(error) === 'RESOURCE_NOT_FOUND') return []
    throw error
  }
}
