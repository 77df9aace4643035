/** `millrace profile …`: saves, selects, lists and deletes named connection profiles. */
import { Command, InvalidArgumentError } from 'commander'
import { addAddressOptions } from '../connect-options.ts'
import { applySecurityFlags, checkSecurity } from '../connect-security.ts'
import type { ConnectOptions } from '../connect.ts'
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
import { ProfileStore } from './profile-store.ts'

export function profileCommand(context: Context): Command {
  const profile = new Command('profile').description(
    'Manage named connection profiles, stored in ~/.config/millrace/profiles.json.',
  )
  addAddressOptions(profile.command('set'))
    .summary('create or update a profile')
    .description('Create or update a profile. It stores a password only if --password-file is given.')
    .argument('<profile>', 'profile name', parseName)
    .action((name: string, options: ConnectOptions) => setProfile(context, name, options))
  profile
    .command('use')
    .description('use a profile by default')
    .argument('<profile>', 'profile name')
    .action((name: string) =>
      update(context, `The default profile is now ${name}`, (store) => {
        store.get(name)
        store.current = name
      }),
    )
  profile
    .command('clear')
    .description('stop using a profile by default')
    .action(() =>
      update(context, 'No profile is used by default', (store) => {
        store.current = null
      }),
    )
  addOutputOption(profile.command('list'))
    .description('list profiles')
    .action(({ output }: { readonly output?: OutputFormat }) => listProfiles(context, output))
  profile
    .command('delete')
    .description('delete a profile')
    .argument('<profile>', 'profile name')
    .action((name: string) =>
      update(context, `Deleted profile ${name}`, (store) => {
        store.getStored(name)
        store.profiles.delete(name)
        if (store.current === name) store.current = null
      }),
    )
  return profile
}

function parseName(text: string): string {
  if (/^\w[\w.-]*$/.test(text)) return text
  throw new InvalidArgumentError('Expected ASCII letters, digits, dots, underscores and dashes.')
}

async function update(
  context: Context,
  result: string,
  change: (store: ProfileStore) => void | Promise<void>,
): Promise<void> {
  const store = await ProfileStore.load(context)
  await change(store)
  await store.save()
  await context.out.line(printable(result))
}

async function setProfile(
  context: Context,
  name: string,
  { bootstrap, connectTimeout, ...flags }: ConnectOptions,
): Promise<void> {
  if (bootstrap !== undefined) {
    const { Client } = await import('../../src/index.ts')
    await new Client({ bootstrap }).close() // Validates the address without connecting.
  }
  await update(context, `Saved profile ${name}`, async ({ profiles }) => {
    const previous = profiles.get(name)
    if (previous === undefined && bootstrap === undefined)
      throw new CommandError(
        EXIT.usage,
        `Cannot create profile ${name}: no address was given`,
        'Add -b HOST:PORT',
      )
    const security = await applySecurityFlags(previous ?? {}, flags)
    checkSecurity(security)
    profiles.set(name, {
      ...previous,
      bootstrap: bootstrap ?? previous?.['bootstrap'],
      connectTimeoutMs: connectTimeout ?? previous?.['connectTimeoutMs'],
      ...security,
    })
  })
}

async function listProfiles(context: Context, output: OutputFormat | undefined): Promise<void> {
  const store = await ProfileStore.load(context)
  const field = (name: string, key: string): string | number | null => {
    const value = store.getStored(name)[key]
    return typeof value === 'string' || typeof value === 'number' ? value : null
  }
  const columns: Column<string>[] = [
    { name: 'name', title: 'PROFILE', value: (name) => name },
    { name: 'isDefault', title: 'DEFAULT', value: (name) => name === store.current },
    {
      name: 'connectTimeoutMs',
      title: 'TIMEOUT',
      value: (name) => field(name, 'connectTimeoutMs'),
      unit: 'ms',
    },
    { name: 'bootstrap', title: 'BOOTSTRAP', value: (name) => field(name, 'bootstrap') },
  ]
  const whenEmpty = 'There are no profiles; create one with `millrace profile set NAME -b HOST:PORT`'
  await printRows(
    context.out,
    outputFormat(output, context.out),
    columns,
    [...store.profiles.keys()].sort(),
    whenEmpty,
  )
}
