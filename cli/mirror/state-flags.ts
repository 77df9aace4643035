/** The flags that select what a mirror copies besides records. */
import { Option, type Command } from 'commander'
import type { StateCopier } from '../../src/mirror/state-copier.ts'
import type { Context } from '../context.ts'
import { STATE_NAMES, stateCopiers, type StateOptions } from '../../src/transfer/state/copiers.ts'
import { LOGIN_HELP, withLogin } from '../schema/registry-flags.ts'

export interface StateFlags extends Pick<StateOptions, 'accept' | 'copySuperUsers' | 'include'> {
  readonly sourceRegistry?: string | undefined
  readonly skip?: readonly string[]
}

export function addStateOptions(command: Command): Command {
  return command
    .option('--source-registry <url>', `copy this Confluent-compatible schema registry; ${LOGIN_HELP}`)
    .option('--copy-super-users', "also copy passwords for the target's super users and bootstrap users")
    .option('--accept <token...>', 'follow the new source or the mass removal that a finding names')
    .addOption(
      new Option(
        '--include <part...>',
        'copy these parts whole, although the mirror runs with --topic',
      ).choices(STATE_NAMES),
    )
    .addOption(new Option('--skip <part...>', 'leave out these parts').choices(['positions', ...STATE_NAMES]))
}

export function copiesPositions({ skip = [] }: StateFlags): boolean {
  return !skip.includes('positions')
}

export function copiersOf(context: Context, flags: StateFlags): StateCopier[] {
  const registry = flags.sourceRegistry === undefined ? null : withLogin(context, flags.sourceRegistry)
  return stateCopiers({ ...flags, skip: flags.skip ?? [], registry })
}
