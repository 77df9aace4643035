/** Builds the commands that messages advise, so that they can be pasted into a POSIX shell or zsh. */

/** Quotes text, if it needs that. */
export function shellWord(text: string): string {
  return /^[\w./:,-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`
}

/**
 * A name that starts with `-` would be read as a flag, so the names then come last, after `--`.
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
 * For a name that any client can choose. It is replaced with `NAME` if a terminal would not show it, if it would end the backticks
 * around the command, or if it could start another command in a shell with other quoting rules, such as PowerShell.
 */
export function nameOrPlaceholder(name: string): string {
  return /^[^\p{C}\p{Zl}\p{Zp}`;&|<>()]+$/u.test(name) ? name : 'NAME'
}
