/** Builds the commands that messages advise, so that they can be pasted into a POSIX shell or zsh. */

/** Quotes text for a shell if it has special characters. */
export function shellWord(text: string): string {
  return /^[\w./:,-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`
}

/**
 * Builds a `millrace` command line. If a name starts with `-`, which would be read as a flag, the names come last, after `--`.
 *
 * @param command - Such as `topic alter`.
 * @param flags - Already quoted.
 */
export function millraceCommand(command: string, names: string | readonly string[], flags = ''): string {
  const list = typeof names === 'string' ? [names] : names
  const words = list.map(shellWord)
  const rest = list.some((name) => name.startsWith('-')) ? [flags, '--', ...words] : [...words, flags]
  return ['millrace', command, ...rest].filter((part) => part !== '').join(' ')
}

/**
 * Makes a name that any client can choose safe to show in a command. The name is replaced with `NAME` if a terminal would not
 * show it, if it would end the backticks around the command, or if it could start another command in a shell with other quoting
 * rules, such as PowerShell.
 */
export function nameOrPlaceholder(name: string): string {
  return /^[^\p{C}\p{Zl}\p{Zp}`;&|<>()]+$/u.test(name) ? name : 'NAME'
}
