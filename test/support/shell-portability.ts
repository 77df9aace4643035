/** Finds what keeps a command from being pasted into an interactive bash or zsh, on Linux or macOS, or into cmd.exe. */

type Rule = readonly [pattern: RegExp, problem: string]

/** They apply to the text outside quotes. */
const UNQUOTED: readonly Rule[] = [
  [/(^|\s)#/m, 'an interactive zsh passes a comment on as arguments'],
  [/(?<!\$)[*?]|\[\S|\w\[/, 'zsh rejects an unquoted pattern that matches no file'],
  [/(^|\s)=\w/m, 'zsh expands a word that starts with ='],
  [/<[\w-]+>/, 'a placeholder in angle brackets is a redirection'],
]

/** They also apply between double quotes. */
const EXPANDED: readonly Rule[] = [
  [/![^\s=]/, 'an interactive shell expands ! from its history'],
  [/\$\w+(:[a-zA-Z]|\[)/, 'zsh reads a modifier or an index after the variable'],
]

/** They apply everywhere, because quoted text may be the script of `sh -c`. */
const GNU_ONLY: readonly RegExp[] = [
  /(^|[|&;(']) *(timeout|nproc|shuf|tac|sha\d+sum|md5sum|numfmt|stdbuf|watch) /m,
  /\b(sed -i|date -d|stat -c|grep -\w*P|base64 -w|install -D|du -\w*b|head -[nc] ?-|echo -e)/,
  /(^|[|&;(']) *(cp|mv|rm|ls|mkdir|chmod|chown|sed|date|du|df|head|tail|sort|xargs) --[a-z]/m,
]

export function findShellProblems(script: string): string[] {
  const joined = script.replaceAll('\\\n', ' ').replace(/<<(\w+)\n.*?\n\1$/gms, '')
  const expanded = joined.replace(/\\.|'[^']*'|("(?:\\.|[^"\\])*")/g, (_, double?: string) => double ?? 'x')
  const unquoted = expanded.replace(/"(?:\\.|[^"\\])*"/g, 'x')
  const broken = [
    ...UNQUOTED.filter(([pattern]) => pattern.test(unquoted)),
    ...EXPANDED.filter(([pattern]) => pattern.test(expanded)),
  ].map(([, problem]) => problem)
  return GNU_ONLY.some((pattern) => pattern.test(joined)) ? [...broken, 'it needs a GNU tool'] : broken
}

/** Whether cmd.exe reads the command as a POSIX shell does: npm, npx or node with plain words, joined by `&&` or redirected. */
export function isSameInCmd(command: string): boolean {
  return command.split(' && ').every((part) => /^(npm|npx|node)( [\w./:@-]+| [<>])+$/.test(part))
}
