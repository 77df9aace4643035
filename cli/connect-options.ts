/** The connection flags on the command line. They may appear before, between or after the words of a command. */
import { Option, type Command } from 'commander'
import { pushAll } from '../src/base/arrays.ts'
import { parseDuration } from './arguments.ts'

export const SASL_MECHANISMS = ['SCRAM-SHA-256', 'SCRAM-SHA-512', 'PLAIN', 'OAUTHBEARER'] as const

/** The flags that take a value. */
const CONNECT_FLAG =
  /^(-b|--bootstrap|--bootstrap-server|--connect-timeout|--profile|--command-config|--tls-(ca|cert|key)|--sasl-mechanism|--username|--(password|token)-file)$/

/** Adds the flags whose values a profile can store. */
export function addAddressOptions(command: Command): Command {
  return command
    .option('-b, --bootstrap <address>', 'cluster address: HOST:PORT[,…], or a ws:// or wss:// URL')
    .option('--bootstrap-server <address>', 'same as --bootstrap')
    .on('option:bootstrap-server', (address: string) =>
      command.setOptionValueWithSource('bootstrap', address, 'cli'),
    )
    .option('--connect-timeout <time>', 'how long to wait for a broker (default: 1s)', parseDuration)
    .option('--tls', 'use TLS (implied by the other --tls flags)')
    .option('--tls-ca <file>', 'CA certificates to trust (PEM)')
    .option('--tls-cert <file>', 'client certificate (PEM)')
    .option('--tls-key <file>', 'key of the client certificate (PEM)')
    .option('--username <name>', 'log in as this user')
    .option('--password-file <file>', 'its password (default: $MILLRACE_PASSWORD, else a prompt)')
    .option('--token-file <file>', 'log in with a token')
    .addOption(
      new Option('--sasl-mechanism <name>', 'SASL mechanism; passwords default to the first').choices(
        SASL_MECHANISMS,
      ),
    )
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
      pushAll(flags, rest.splice(0, 2))
    } else if (word === '--tls' || word.startsWith('-b') || CONNECT_FLAG.test(word.split('=', 1)[0]!)) {
      flags.push(rest.shift()!)
    } else break
  }
  // If the subcommand is missing or misspelled, report that rather than an unknown flag.
  const isIncomplete = command.commands.length > 0 && !command.options.some(({ short }) => short === '-b')
  return [...path, ...(isIncomplete ? [] : flags), ...rest]
}

/**
 * Copies a parent command's options to its subcommand. In `cluster quorum remove 2 -b HOST`, commander gives `-b` to `quorum`,
 * but `remove` needs it.
 */
export function passOptionsDown(parent: Command, child: Command): void {
  for (const [name, value] of Object.entries(parent.opts()))
    child.setOptionValueWithSource(name, value, 'cli')
}
