/** The connection flags on the command line. They may appear before, between or after the words of a command. */
import type { Command } from 'commander'
import { parseDuration } from './arguments.ts'

const CONNECT_FLAG = /^(-b|--bootstrap|--bootstrap-server|--connect-timeout|--profile)$/

/** Adds the flags whose values a profile can store. */
export function addAddressOptions(command: Command): Command {
  return command
    .option('-b, --bootstrap <address>', 'cluster address: HOST:PORT[,…], or a ws:// or wss:// URL')
    .option('--bootstrap-server <address>', 'same as --bootstrap')
    .on('option:bootstrap-server', (address: string) =>
      command.setOptionValueWithSource('bootstrap', address, 'cli'),
    )
    .option('--connect-timeout <time>', 'how long to wait for a broker (default: 1s)', parseDuration)
}

/** Rewrites `-b HOST topic list` as `topic list -b HOST`, because the subcommands declare these flags. */
export function moveConnectFlags(program: Command, words: readonly string[]): string[] {
  const rest = [...words]
  const path: string[] = []
  const flags: string[] = []
  let command = program
  while (rest.length > 0) {
    const word = rest[0]!
    const child = command.commands.find((each) => each.name() === word)
    if (child !== undefined) {
      command = child
      path.push(rest.shift()!)
    } else if (CONNECT_FLAG.test(word)) {
      flags.push(...rest.splice(0, 2))
    } else if (word.startsWith('-b') || CONNECT_FLAG.test(word.split('=', 1)[0]!)) {
      flags.push(rest.shift()!)
    } else break
  }
  // If the subcommand is missing or misspelled, report that rather than an unknown flag.
  const isIncomplete = command.commands.length > 0 && !command.options.some(({ short }) => short === '-b')
  return [...path, ...(isIncomplete ? [] : flags), ...rest]
}

/** In `cluster quorum remove 2 -b HOST`, commander gives `-b` to `quorum`, which also declares it. `remove` needs the value. */
export function passOptionsDown(parent: Command, child: Command): void {
  for (const [name, value] of Object.entries(parent.opts()))
    child.setOptionValueWithSource(name, value, 'cli')
}
