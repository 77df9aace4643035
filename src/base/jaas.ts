/** Reads users from Java's JAAS syntax. The login module is only a name: nothing is loaded (docs/development/faults.md X9). */

const USER_PREFIX = 'user_'
const QUOTED = String.raw`"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'`
const CONTROL_FLAG = /^(required|requisite|sufficient|optional)$/i
const JAVA_ESCAPES: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
}

interface Syntax {
  /** Matches blanks or a comment, or captures a token. */
  readonly token: string
  readonly unescape: (text: string) => string
}

/** The syntax of JAAS files. It follows Java's StreamTokenizer, for which even a single slash starts a line comment. */
const JAAS: Syntax = {
  token: String.raw`\s+|/\*[^]*?\*/|/(?!\*)[^\r\n]*|(${QUOTED}|[=;]|(?:[^\s"'=;,/]|/(?![/*]))+)`,
  unescape: (text) =>
    text.replace(/\\(?:([0-3][0-7]{2}|[0-7]{1,2})|(.))/g, (_, octal?: string, other: string = '') =>
      octal === undefined ? (JAVA_ESCAPES[other] ?? other) : String.fromCharCode(Number.parseInt(octal, 8)),
    ),
}

/** The syntax of a user list. A password without quotes may contain slashes, and a backslash only makes the next character literal. */
const USER_LIST: Syntax = {
  token: String.raw`\s+|(?<!=\s{0,16})(?:/\*[^]*?\*/|//[^\r\n]*)|(${QUOTED}|=|[^\s"'=;,]+)`,
  unescape: (text) => text.replace(/\\(.)/g, '$1'),
}

/** Parses `key="value" key=value …`. Returns undefined if the text is invalid. */
export function parseUserList(text: string): ReadonlyMap<string, string> | undefined {
  const tokens = tokenize(text, USER_LIST)
  return tokens && toOptions(tokens, USER_LIST)
}

/** Parses one login module with its options. Returns undefined if the entry is invalid. */
export function parseJaasEntry(
  text: string,
): { readonly module: string; readonly options: ReadonlyMap<string, string> } | undefined {
  const [module = '', flag = '', ...rest] = tokenize(text, JAAS) ?? []
  if (!/^[\w.$]+$/.test(module) || !CONTROL_FLAG.test(flag) || rest.pop() !== ';') return undefined
  const options = toOptions(rest, JAAS)
  return options && { module, options }
}

/** Returns passwords by user name, or undefined if the entry is invalid. As in Kafka, only PlainLoginModule defines users. */
export function parseJaasUsers(text: string): ReadonlyMap<string, string> | undefined {
  const users = new Map<string, string>()
  if (text === '') return users
  const entry = parseJaasEntry(text)
  if (entry === undefined) return undefined
  if (!entry.module.endsWith('PlainLoginModule')) return users
  for (const [key, password] of entry.options)
    if (key.startsWith(USER_PREFIX)) users.set(key.slice(USER_PREFIX.length), password)
  return users
}

/** The PLAIN users of each section of a JAAS file. Returns undefined if the file is invalid. */
export function parseJaasFile(text: string): ReadonlyMap<string, ReadonlyMap<string, string>> | undefined {
  const tokens = tokenize(text, { ...JAAS, token: JAAS.token.replaceAll('=;', '=;{}') })
  if (tokens === undefined) return undefined
  const sections = new Map<string, Map<string, string>>()
  let users: Map<string, string> | null = null
  let words: string[] = []
  for (const token of tokens) {
    if (token === '{') {
      if (users !== null || words.length !== 1) return undefined
      users = new Map()
      sections.set(words.pop()!, users)
    } else if (token === '}') {
      if (words.length > 0) return undefined
      users = null
    } else if (token !== ';') words.push(token)
    else if (users !== null) {
      const entry = parseJaasUsers(`${words.join(' ')};`)
      if (entry === undefined) return undefined
      for (const [name, password] of entry) users.set(name, password)
      words = []
    }
  }
  return users === null && words.length === 0 ? sections : undefined
}

function tokenize(text: string, syntax: Syntax): string[] | undefined {
  const pattern = new RegExp(syntax.token, 'y')
  const tokens: string[] = []
  while (pattern.lastIndex < text.length) {
    const match = pattern.exec(text)
    if (match === null) return undefined
    if (match[1] !== undefined) tokens.push(match[1])
  }
  return tokens
}

function toOptions(tokens: readonly string[], { unescape }: Syntax): Map<string, string> | undefined {
  const unquote = (word: string): string => (/^["']/.test(word) ? unescape(word.slice(1, -1)) : word)
  const options = new Map<string, string>()
  for (let index = 0; index < tokens.length; index += 3) {
    const [key = '=', separator, value = '='] = tokens.slice(index, index + 3)
    if (separator !== '=' || /^[=;]/.test(key) || /^[=;]/.test(value)) return undefined
    options.set(unquote(key), unquote(value))
  }
  return options
}
