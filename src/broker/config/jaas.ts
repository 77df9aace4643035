/** Reads users from Java's JAAS syntax. The login module is only a name: nothing is loaded (docs/faults.md X9). */

const USER_PREFIX = 'user_'
const WORD = String.raw`"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|[^\s"'=;,]+`

/** Parses `key="value" key=value …`. Returns undefined if the text is invalid. */
export function parseJaasOptions(text: string): ReadonlyMap<string, string> | undefined {
  const option = new RegExp(String.raw`(${WORD})\s*=\s*(${WORD})\s*`, 'y')
  const options = new Map<string, string>()
  while (option.lastIndex < text.length) {
    const match = option.exec(text)
    if (match === null) return undefined
    options.set(unquote(match[1]!), unquote(match[2]!))
  }
  return options
}

/** Returns passwords by user name, or undefined if the entry is invalid. As in Kafka, only PlainLoginModule defines users. */
export function parseJaasUsers(text: string): ReadonlyMap<string, string> | undefined {
  const users = new Map<string, string>()
  if (text === '') return users
  const entry = /^([\w.$]+)\s+(?:required|requisite|sufficient|optional)\b(.*);$/is.exec(text)
  if (entry === null) return undefined
  const options = parseJaasOptions(entry[2]!.trim())
  if (options === undefined) return undefined
  if (!entry[1]!.endsWith('PlainLoginModule')) return users
  for (const [key, password] of options)
    if (key.startsWith(USER_PREFIX)) users.set(key.slice(USER_PREFIX.length), password)
  return users
}

function unquote(word: string): string {
  return /^["']/.test(word) ? word.slice(1, -1).replace(/\\(.)/g, '$1') : word
}
