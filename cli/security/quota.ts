/** `millrace quota`: set, list and remove client quotas. */
import { Command, InvalidArgumentError, Option } from 'commander'
import { pushAll } from '../../src/base/arrays.ts'
import type { QuotaDescription, QuotaTarget, QuotaLimits } from '../../src/index.ts'
import { parseSize } from '../arguments.ts'
import { addConnectOptions, withClient, type OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { addOutputOption, outputFormat, printRows, type Column } from '../terminal/output.ts'

/** The limit flags are numbers for `set`, and switches for `remove`. */
interface Options extends OutputOptions {
  readonly user?: string
  readonly defaultUser?: boolean
  readonly clientId?: string
  readonly defaultClientId?: boolean
  readonly ip?: string
  readonly defaultIp?: boolean
  readonly mutations?: number | true
  readonly connections?: number | true
  readonly produce?: number | true
  readonly fetch?: number | true
  readonly requestPercentage?: number | true
}

const NO_LIMITS: QuotaLimits = {
  producerByteRate: null,
  consumerByteRate: null,
  requestPercentage: null,
  controllerMutationRate: null,
}

const COLUMNS: readonly Column<QuotaDescription>[] = [
  { name: 'user', title: 'USER', value: ({ user }) => nameCell(user) },
  { name: 'clientId', title: 'CLIENT ID', value: ({ clientId }) => nameCell(clientId) },
  { name: 'producerByteRate', title: 'PRODUCE B/S', value: (row) => row.producerByteRate },
  { name: 'consumerByteRate', title: 'FETCH B/S', value: (row) => row.consumerByteRate },
  { name: 'requestPercentage', title: 'REQUEST %', value: (row) => row.requestPercentage },
]

/** Shown only if a row has a value. */
const OPTIONAL_COLUMNS: readonly Column<QuotaDescription>[] = [
  {
    name: 'controllerMutationRate',
    title: 'MUTATIONS/S',
    value: (row) => row.controllerMutationRate ?? null,
  },
  { name: 'ip', title: 'IP', value: ({ ip }) => nameCell(ip) },
  {
    name: 'connectionCreationRate',
    title: 'CONNECTIONS/S',
    value: (row) => row.connectionCreationRate ?? null,
  },
]

export function quotaCommand(context: Context): Command {
  const set = subcommand('set', 'set quotas, which apply per broker')
    .option('--produce <size>', 'bytes produced per second, such as 10MiB', parseSize)
    .option('--fetch <size>', 'bytes fetched per second', parseSize)
    .option('--request-percentage <percent>', "share of the broker's request handling time", parsePositive)
    .option('--mutations <rate>', 'partitions created or deleted per second', parsePositive)
    .option('--connections <rate>', 'new connections per second from an IP address', parsePositive)
    .action(async (options: Options) => {
      const limits = limitsOf(options)
      if (limits === null)
        throw new CommandError(
          EXIT.usage,
          'Cannot set quotas: no limit is given',
          'Pass --produce, --fetch, --request-percentage, --mutations or --connections',
        )
      await alter(context, options, limits)
      await context.out.line('Set the quotas')
    })

  const list = addOutputOption(subcommand('list', 'list quotas')).action((options: Options) =>
    withClient(context, options, async (client) => {
      const rows = await client.admin().describeQuotas(entityOf(options))
      if (isEmpty(entityOf(options))) pushAll(rows, await client.admin().describeIpQuotas())
      const used = OPTIONAL_COLUMNS.filter((column) => rows.some((row) => column.value(row) !== null))
      await printRows(context.out, outputFormat(options.output, context.out), [...COLUMNS, ...used], rows)
    }),
  )

  const remove = subcommand('remove', 'remove all quotas of a user or client ID, or the given ones')
    .option('--produce', 'remove the produce quota')
    .option('--fetch', 'remove the fetch quota')
    .option('--request-percentage', 'remove the request quota')
    .option('--mutations', 'remove the mutation quota')
    .option('--connections', 'remove the connection quota')
    .action(async (options: Options) => {
      await alter(
        context,
        options,
        limitsOf(options) ??
          (entityOf(options).ip === undefined ? NO_LIMITS : { connectionCreationRate: null }),
      )
      await context.out.line('Removed the quotas')
    })

  return new Command('quota')
    .description('Set, list and remove client quotas.')
    .addCommand(set)
    .addCommand(list)
    .addCommand(remove)
}

function subcommand(name: string, description: string): Command {
  const command = new Command(name)
    .description(description)
    .option('--user <name>', 'one user')
    .addOption(new Option('--default-user', 'each user without its own quota').conflicts('user'))
    .option('--client-id <id>', 'one client ID')
    .addOption(
      new Option('--default-client-id', 'each client ID without its own quota').conflicts('clientId'),
    )
    .option('--ip <address>', 'one IP address')
    .addOption(new Option('--default-ip', 'each IP address without its own quota').conflicts('ip'))
  return addConnectOptions(command)
}

function alter(context: Context, options: Options, limits: Partial<QuotaLimits>): Promise<void> {
  const entity = entityOf(options)
  if (isEmpty(entity))
    throw new CommandError(
      EXIT.usage,
      'Cannot alter quotas: no user or client ID is given',
      'Pass --user, --client-id, --ip, --default-user, --default-client-id or --default-ip',
    )
  return withClient(context, options, (client) => client.admin().alterQuotas(entity, limits))
}

function isEmpty(entity: QuotaTarget): boolean {
  return Object.values(entity).every((name) => name === undefined)
}

function entityOf({ ip, defaultIp, user, defaultUser, clientId, defaultClientId }: Options): QuotaTarget {
  return {
    // Quotas name a user without the prefix that ACLs have.
    user: defaultUser === true ? null : user?.replace(/^User:/, ''),
    clientId: defaultClientId === true ? null : clientId,
    ip: defaultIp === true ? null : ip,
  }
}

function limitsOf(options: Options): Partial<QuotaLimits> | null {
  const flags = {
    producerByteRate: options.produce,
    consumerByteRate: options.fetch,
    requestPercentage: options.requestPercentage,
    controllerMutationRate: options.mutations,
    connectionCreationRate: options.connections,
  }
  const given = Object.entries(flags).filter(([, value]) => value !== undefined)
  return given.length === 0
    ? null
    : Object.fromEntries(given.map(([name, value]) => [name, value === true ? null : value]))
}

function nameCell(name: string | null | undefined): string | null {
  return name === null ? '<default>' : (name ?? null)
}

function parsePositive(text: string): number {
  if (/^\d+(\.\d+)?$/.test(text) && Number(text) > 0) return Number(text)
  throw new InvalidArgumentError('Expected a positive number such as 25 or 0.5.')
}
