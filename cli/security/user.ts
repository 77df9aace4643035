/** `millrace user …`: manages the SCRAM credentials that the cluster stores. */
import { Command, Option } from 'commander'
import type { ScramMechanism, UserDescription } from '../../src/index.ts'
import { findNameMistake } from '../../src/inspection/typing-mistakes.ts'
import { parseCount } from '../arguments.ts'
import { addConnectOptions, withClient, type ConnectOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import {
  addOutputOption,
  outputFormat,
  printRows,
  type Column,
  type OutputFormat,
} from '../terminal/output.ts'
import { printable } from '../terminal/terminal.ts'
import { promptPassword, readPasswordFromStdin } from './secret-input.ts'

interface UserFlags extends ConnectOptions {
  readonly mechanism?: ScramMechanism
  readonly iterations?: number
  readonly output?: OutputFormat
}

type CredentialRow = UserDescription['credentials'][number] & { readonly name: string }

const COLUMNS: readonly Column<CredentialRow>[] = [
  { name: 'name', title: 'USER', value: ({ name }) => name },
  { name: 'mechanism', title: 'MECHANISM', value: ({ mechanism }) => mechanism },
  { name: 'iterations', title: 'ITERATIONS', value: ({ iterations }) => iterations },
]

export function userCommand(context: Context): Command {
  const user = new Command('user').description('Manage the users that log in with a password.')
  const set = user
    .command('set')
    .summary('create a user or change its password')
    .description('Create a user or change its password. The new password is read from the terminal or stdin.')
    .argument('<user>', 'user name')
    .addOption(mechanismOption())
    .option('--iterations <count>', 'PBKDF2 iterations, 4096 to 16384 (default: 4096)', parseCount)
  addConnectOptions(set).action((name: string, flags: UserFlags) =>
    withClient(context, flags, async (client) => {
      const { mechanism, iterations } = flags
      await client.connect()
      const mistake = findNameMistake(name)
      if (mistake !== null && !(await client.admin().listUsers()).some((user) => user.name === name))
        throw new CommandError(EXIT.usage, `Cannot create the user: ${mistake}`)
      await client
        .admin()
        .setUser(name, { password: await readNewPassword(context, name), mechanism, iterations })
      await context.out.line(`Set the password of user ${printable(name)}`)
    }),
  )

  const list = addOutputOption(user.command('list')).description('list users and their mechanisms')
  addConnectOptions(list).action((flags: UserFlags) =>
    withClient(context, flags, async (client) => {
      const users = await client.admin().listUsers()
      const rows = users.flatMap(({ name, credentials }) =>
        credentials.map((credential) => ({ name, ...credential })),
      )
      const whenEmpty = 'The cluster stores no users; create one with `millrace user set NAME`'
      await printRows(context.out, outputFormat(flags.output, context.out), COLUMNS, rows, whenEmpty)
    }),
  )

  const remove = user
    .command('delete')
    .summary('delete a user')
    .description("Delete a user's credentials, revoke its tokens and end its sessions. Its ACLs remain.")
    .argument('<user>', 'user name')
    .addOption(mechanismOption())
  addConnectOptions(remove).action((name: string, flags: UserFlags) =>
    withClient(context, flags, async (client) => {
      const { mechanism } = flags
      await client.admin().deleteUser(name, { mechanism })
      const what = mechanism === undefined ? 'user' : `the ${mechanism} credential of user`
      await context.out.line(`Deleted ${what} ${printable(name)}`)
    }),
  )

  const revoke = user
    .command('revoke-tokens')
    .summary("revoke a user's tokens")
    .description('Revoke all tokens that were issued for a user until now, and end their sessions.')
    .argument('<user>', 'user name')
  addConnectOptions(revoke).action((name: string, flags: UserFlags) =>
    withClient(context, flags, async (client) => {
      await client.admin().revokeTokens(name)
      await context.out.line(`Revoked the tokens of user ${printable(name)}`)
    }),
  )
  return user
}

function mechanismOption(): Option {
  return new Option('--mechanism <name>', 'change only this credential').choices([
    'SCRAM-SHA-256',
    'SCRAM-SHA-512',
  ])
}

async function readNewPassword(context: Context, name: string): Promise<string> {
  if (context.input.isTTY !== true) return readPasswordFromStdin(context)
  const password = await promptPassword(context, `New password for ${name}`)
  if ((await promptPassword(context, 'Repeat it')) !== password)
    throw new CommandError(EXIT.usage, 'Cannot set the password: the two entries differ')
  return password
}
