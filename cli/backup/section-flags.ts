/** The flags that select the sections of a backup. */
import { Option } from 'commander'
import { SECTIONS } from '../../src/transfer/state/kinds.ts'

export function skipOption(): Option {
  return new Option('--skip <section...>', 'leave out these sections').choices(
    SECTIONS.map(({ name }) => name),
  )
}

export function includeOption(description: string): Option {
  return new Option('--include <section...>', description).choices(SECTIONS.map(({ name }) => name))
}
