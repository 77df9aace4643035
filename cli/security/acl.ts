/** `millrace acl`: add, list and remove ACLs. */
import { Command } from 'commander'
import { findSubjectLosses } from '../../src/health/subject-acl-losses.ts'
import type { AclBinding, AclFilter, Client } from '../../src/index.ts'
import { addConnectOptions, withClient, type OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { requireConfirmation, yesOption } from '../terminal/confirm.ts'
import { counted } from '../terminal/format.ts'
import { addOutputOption, outputFormat, printRows, type Column } from '../terminal/output.ts'
import { addAclFlags, bindingsOf, filtersOf, type AclFlags } from './acl-flags.ts'

type Row = Required<AclBinding>

interface Options extends AclFlags, OutputOptions {
  readonly all?: boolean
  readonly dryRun?: boolean
  readonly yes?: boolean
}

const COLUMNS: readonly Column<Row>[] = [
  { name: 'principal', title: 'PRINCIPAL', value: (acl) => acl.principal },
  { name: 'permission', title: 'PERMISSION', value: (acl) => acl.permission },
  { name: 'operation', title: 'OPERATION', value: (acl) => acl.operation },
  { name: 'resourceType', title: 'TYPE', value: (acl) => acl.resourceType },
  { name: 'resourceName', title: 'NAME', value: (acl) => acl.resourceName },
  { name: 'patternType', title: 'PATTERN', value: (acl) => acl.patternType },
  { name: 'host', title: 'HOST', value: (acl) => acl.host },
]

export function aclCommand(context: Context): Command {
  const print = (options: Options, rows: readonly Row[]): Promise<void> =>
    printRows(context.out, outputFormat(options.output, context.out), COLUMNS, rows)

  const add = subcommand('add', 'allow or deny operations').action((options: Options) => {
    const acls = bindingsOf(options)
    return withClient(context, options, async (client) => {
      const warning = await findSubjectLosses(client.admin(), acls)
      await client.admin().createAcls(acls)
      await print(options, acls)
      if (warning !== null) await context.err.note(warning)
    })
  })

  const list = subcommand('list', 'list ACLs; for a resource, every ACL that applies to it').action(
    (options: Options) => {
      const filters = filtersOf(options, 'MATCH')
      return withClient(context, options, async (client) => print(options, await findAcls(client, filters)))
    },
  )

  const remove = subcommand('remove', 'remove the ACLs that match all given flags, and list them')
    .option('--all', 'remove every ACL if no other flag is given')
    .option('--dry-run', 'list the matching ACLs, and change nothing')
    .addOption(yesOption())
    .action((options: Options) => {
      const filters = filtersOf(options, 'LITERAL')
      if (options.all !== true && filters.some((filter) => Object.keys(filter).length === 0))
        throw new CommandError(
          EXIT.usage,
          'Cannot remove ACLs: no filter is given',
          'Name a user or a resource, or pass --all',
        )
      return withClient(context, options, async (client) =>
        print(options, await removeAcls(context, client, filters, options)),
      )
    })

  return new Command('acl')
    .description('Add, list and remove ACLs.')
    .addCommand(add)
    .addCommand(list)
    .addCommand(remove)
}

function subcommand(name: string, description: string): Command {
  return addConnectOptions(addOutputOption(addAclFlags(new Command(name).description(description))))
}

async function findAcls(client: Client, filters: readonly AclFilter[]): Promise<Row[]> {
  const found = await Promise.all(filters.map((filter) => client.admin().describeAcls(filter)))
  return [...new Map(found.flat().map((acl) => [JSON.stringify(acl), acl])).values()]
}

async function removeAcls(
  context: Context,
  client: Client,
  filters: readonly AclFilter[],
  options: Options,
): Promise<Row[]> {
  const matching = await findAcls(client, filters)
  if (matching.length === 0) await context.err.line('No ACL matches; nothing was changed')
  if (matching.length === 0 || options.dryRun === true) return matching
  await requireConfirmation(context, options, {
    action: 'remove ACLs',
    effect: `This removes ${counted(matching.length, 'ACL')}`,
    show: () => printRows(context.err, 'table', COLUMNS, matching),
  })
  return client.admin().deleteAcls(filters)
}
