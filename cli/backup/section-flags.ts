/** The flags that select the sections of a backup. */
import { Option } from 'commander'
import { SECTIONS } from '../../src/transfer/state/kinds.ts'

export function skipOption(): Option {
  return new Option('--skip <section...>', 'leave out these sections').choices(
    SECTIONS.map(({ name }) => name),
  )
}

export function includeOption(): Option {
  return new Option(
    '--include <section...>',
    'restore these sections even if the cluster has its own',
  ).choices(SECTIONS.filter((section) => 'isUsed' in section).map(({ name }) => name))
}
