/** The commands of `millrace kv` for locks, leases and the revision. */
import { Command } from 'commander'
import type { LeaseDescription, LockClaim } from '../../src/index.ts'
import { parseCount } from '../arguments.ts'
import { addConnectOptions, withClient, type ConnectOptions, type OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { addOutputOption, outputFormat, printRows, type Column } from '../terminal/output.ts'
import { REVISION_MARGIN } from '../../src/base/revision-margin.ts'

interface ClaimRow extends LockClaim {
  readonly name: string
  readonly role: 'holder' | 'waiter'
}

const CLAIM_COLUMNS: readonly Column<ClaimRow>[] = [
  { name: 'name', title: 'LOCK', value: (row) => row.name, style: () => 'bold' },
  {
    name: 'role',
    title: 'ROLE',
    value: (row) => row.role,
    style: (row) => (row.role === 'holder' ? 'green' : null),
  },
  { name: 'token', title: 'TOKEN', value: (row) => row.token, unit: 'id' },
  { name: 'leaseId', title: 'LEASE', value: (row) => row.leaseId, unit: 'id' },
  { name: 'value', title: 'VALUE', value: (row) => row.value },
]

const LEASE_COLUMNS: readonly Column<LeaseDescription>[] = [
  { name: 'id', title: 'LEASE', value: (row) => row.id, unit: 'id', style: () => 'bold' },
  { name: 'ttlMs', title: 'TTL', value: (row) => row.ttlMs, unit: 'ms' },
  { name: 'remainingMs', title: 'REMAINING', value: (row) => row.remainingMs, unit: 'ms' },
  { name: 'keyCount', title: 'KEYS', value: (row) => row.keyCount },
  { name: 'user', title: 'USER', value: (row) => row.user },
  { name: 'clientHost', title: 'HOST', value: (row) => row.clientHost },
  { name: 'clientId', title: 'CLIENT', value: (row) => row.clientId },
]

export function leaseCommands(context: Context): Command[] {
  return [locksCommand, leasesCommand, revokeCommand, raiseCommand].map((make) => make(context))
}

function locksCommand(context: Context): Command {
  const command = new Command('locks')
    .summary('list the holders and waiters of locks')
    .description('List each lock with its holder, and its waiters in their order.')
    .argument('[prefix]', 'the start of the lock names (default: all locks)', '')
  addOutputOption(command)
  return addConnectOptions(command).action((prefix: string, options: OutputOptions) =>
    withClient(context, options, async (client) => {
      const rows = (await client.keys().listLocks(prefix)).flatMap(({ name, holder, waiters }) =>
        [holder, ...waiters].map((claim): ClaimRow => ({
          name,
          role: claim === holder ? 'holder' : 'waiter',
          ...claim,
        })),
      )
      await printRows(
        context.out,
        outputFormat(options.output, context.out),
        CLAIM_COLUMNS,
        rows,
        'No lock is held',
      )
    }),
  )
}

function leasesCommand(context: Context): Command {
  const command = new Command('leases')
    .summary('list leases')
    .description('List the live leases and their owners.')
  addOutputOption(command)
  return addConnectOptions(command).action((options: OutputOptions) =>
    withClient(context, options, async (client) => {
      const leases = await client.keys().listLeases()
      await printRows(
        context.out,
        outputFormat(options.output, context.out),
        LEASE_COLUMNS,
        leases,
        'No leases found',
      )
    }),
  )
}

function revokeCommand(context: Context): Command {
  const command = new Command('revoke')
    .summary('end a lease, which releases its lock')
    .description(
      'End a lease and delete its keys. Its lock goes to the next waiter before the holder hears of it.',
    )
    .argument('<lease>', 'the ID of the lease', parseCount)
  return addConnectOptions(command).action((id: number, options: ConnectOptions) =>
    withClient(context, options, async (client) => {
      if (await client.keys().revokeLease(id)) return
      const message = `Cannot revoke lease ${id}: it does not exist`
      throw new CommandError(EXIT.notFound, message, 'List the leases with `millrace kv leases`')
    }),
  )
}

function raiseCommand(context: Context): Command {
  const command = new Command('raise-revision')
    .summary('skip revisions after the store has lost writes')
    .description(
      'Raise the revision so that no token repeats, and print it. Every watch must then list its keys again.',
    )
    .argument('[revision]', 'the new revision (default: the current one plus 10^12)', parseCount)
  return addConnectOptions(command).action((revision: number | undefined, options: ConnectOptions) =>
    withClient(context, options, async (client) => {
      const keys = client.keys()
      const wanted = revision ?? (await keys.raiseRevision(0)) + REVISION_MARGIN
      await context.out.line(String(await keys.raiseRevision(wanted)))
    }),
  )
}
