/** Suggests the equivalent of a flag that users know from Kafka's tools or from `tail`, but that this command lacks. */
import type { Command } from 'commander'

/** @param message - Commander's error. @returns What to write instead, or null if the flag is not recognized. */
export function adviceOnForeignFlag(command: Command, path: string, message: string): string | null {
  const flag = /^error: unknown option '([^'=]+)/.exec(message)?.[1]
  const argument = command.registeredArguments[0]?.name() ?? ''
  if (
    flag === '--topic' &&
    (argument.startsWith('topic') || (command.parent?.name() === 'topic' && argument !== ''))
  )
    return `Give the topic as an argument: \`${path} TOPIC\``
  if (flag === '--from-beginning' && command.options.some(({ long }) => long === '--from'))
    return command.name() === 'consume'
      ? 'Leave it out: consume starts at the beginning, unless `--from` or a group says otherwise'
      : 'Use `--from earliest`'
  if (!['tail', 'consume'].includes(command.name())) return null
  const follows = `${command.name()} follows the topic, unless you pass \`--exit-at-end\``
  if (flag === '--follow') return `Leave it out: ${follows}`
  // Detect `-f` used to mean "follow", as in `tail -f`. In this CLI `-f` takes a value, so it swallows the topic or the next
  // flag, or fails for lack of a value.
  const short = command.options.find((option) => option.short === '-f')
  const value: unknown = short && command.getOptionValue(short.attributeName())
  const hasSwallowed =
    typeof value === 'string' &&
    !value.includes('%') &&
    (value.startsWith('-') || message.includes('missing required argument'))
  return short && (hasSwallowed || message.includes(`option '${short.flags}' argument missing`))
    ? `\`-f\` is short for \`${short.long!}\`; ${follows}`
    : null
}
