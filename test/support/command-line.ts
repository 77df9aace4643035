/** Checks a command line of the documents against commander's tree, without running it. */
import type { Command } from 'commander'
import { moveConnectFlags } from '../../cli/connect-options.ts'

/** Such as `COMMAND`, `[TOPIC]` or `…`. */
const PLACEHOLDER = /^([A-Z[<…]|\.\.\.)/
/** What follows belongs to another program or to the shell. */
const END = /^(--$|\d?>|<$|&$)/

/** The first subcommand or flag in `words` that `command` does not have, or null. Missing arguments are allowed. */
export function findUnknownWord(command: Command, words: readonly string[]): string | null {
  const rest = moveConnectFlags(command, words)
  for (let word = rest.shift(); word !== undefined && !END.test(word); word = rest.shift()) {
    if (/^--?[a-z]/i.test(word)) {
      const [flag, value] = word.split('=', 2)
      const option = command
        .createHelp()
        .visibleOptions(command)
        .find(({ short, long }) => flag === short || flag === long)
      if (option === undefined) return word
      if (option.required && value === undefined) rest.shift()
    } else if (command.commands.length > 0 && word !== 'help') {
      const child = command.commands.find((each) => [each.name(), ...each.aliases()].includes(word))
      if (child !== undefined) command = child
      else if (PLACEHOLDER.test(word)) return null
      else if (command.registeredArguments.length === 0) return word
    }
  }
  return null
}

/** All commands below `command`, at any depth. */
export function descendantsOf(command: Command): Command[] {
  return command.commands.flatMap((child) => [child, ...descendantsOf(child)])
}
