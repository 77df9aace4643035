/** The flags that select what a mirror copies besides records. */
import { Option } from 'commander'
import type { Command } from 'commander'
import type { StateCopier } from '../../src/mirror/state-copier.ts'
import type { Context } from '../context.ts'
import { addSourceRegistryOption, sourceRegistryOf, STATE_NAMES, stateCopiers } from '../../src/transfer/state/copiers.ts'
import type { SourceRegistryFlags } from '../../src/transfer/state/copiers.ts'

export interface StateFlags extends SourceRegistryFlags {
  readonly skip?: readonly string[]
}

export function addStateOptions(command: Command): Command {
  return addSourceRegistryOption(command).addOption(
    new Option('--skip <part...>', 'leave out these parts').choices(['positions', ...STATE_NAMES]),
  )
}

export function copiesPositions({ skip = [] }: StateFlags): boolean {
  return !skip.includes('positions')
}

export function copiersOf(context: Context, flags: StateFlags): StateCopier[] {
  return stateCopiers({ skip: flags.skip ?? [], registry: sourceRegistryOf(context, flags) })
}
