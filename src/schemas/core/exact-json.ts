/** JSON that keeps the digits of numbers, bounds its depth and reports the line and column of an error. `JSON.parse` does none of these. */
import { isBytes } from '../../bytes/is-bytes.ts'
import { ExactNumber, isSameNumber } from './exact-number.ts'
import { quote, SchemaFault } from './schema-fault.ts'

export type JsonObject = Readonly<Record<string, unknown>>

const SPACE = /[ \t\r\n]*/y
const COMMENT = /\/\/[^\r\n]*|\/\*[^]*?\*\//y
/** The character code of `/`. No white space or comment starts with a higher code. */
const SLASH = 0x2f
const SCALAR = /true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?/y
/** The integers that are parsed as bigints. The length is limited, because parsing a bigint takes quadratic time. */
const EXACT_INTEGER = /^-?\d{16,80}$/

export function isObject(value: unknown): value is JsonObject {
  return (
    typeof value === 'object' &&
    value !== null &&
    !Array.isArray(value) &&
    !isBytes(value) &&
    !(value instanceof ExactNumber)
  )
}

export function isList(value: unknown): value is readonly unknown[] {
  return Array.isArray(value)
}

/** Sets an own property, even for the key `__proto__`, where a plain assignment would change the prototype. */
export function setProperty(object: Record<string, unknown>, key: string, value: unknown): void {
  if (key !== '__proto__') object[key] = value
  else Object.defineProperty(object, key, { value, enumerable: true, writable: true, configurable: true })
}

/** Reads a property, but ignores members inherited from `Object.prototype`. Getters of classes are read. */
export function getProperty(object: JsonObject, key: string): unknown {
  return key in Object.prototype && !Object.hasOwn(object, key) ? undefined : object[key]
}

export interface JsonSyntax {
  /**
   * Which numbers become an `ExactNumber`. `exact`: numbers whose value a double would change. `written`: also numbers that a double
   * would print differently, such as 1.50. Default: none.
   */
  readonly numbers?: 'exact' | 'written'
  /** Accepts Java-style line and block comments. */
  readonly allowsComments?: boolean
}

/** Integers beyond 2^53 become bigints. @throws {SchemaFault} */
export function parseJson(
  text: string,
  depthMax: number,
  { numbers, allowsComments = false }: JsonSyntax = {},
): unknown {
  let position = 0
  /** One shared stack for the items of all unfinished arrays. Growing each array separately would allocate 17 slots for its first item. */
  const items: unknown[] = []

  function fail(reason: string): never {
    const before = text.slice(0, position)
    throw new SchemaFault(
      `line ${before.split('\n').length}, column ${position - before.lastIndexOf('\n')}`,
      reason,
    )
  }
  function expected(what: string): never {
    fail(
      `invalid JSON: expected ${what}, found ${position < text.length ? quote(text[position]) : 'the end'}`,
    )
  }
  function peek(): string | undefined {
    for (;;) {
      // Fast path: most tokens have no white space before them, and running a regular expression costs more than parsing a bracket.
      if (text.charCodeAt(position) > SLASH || text[position] === ',') return text[position]
      SPACE.lastIndex = position
      SPACE.test(text)
      position = COMMENT.lastIndex = SPACE.lastIndex
      if (!allowsComments || !COMMENT.test(text)) return text[position]
      position = COMMENT.lastIndex
    }
  }
  function take(character: string): boolean {
    if (peek() !== character) return false
    position++
    return true
  }
  function string(): string {
    if (peek() !== '"') expected('a string')
    let end = position + 1
    while (end < text.length && text[end] !== '"') end += text[end] === '\\' ? 2 : 1
    try {
      const parsed = JSON.parse(text.slice(position, end + 1)) as string
      position = end + 1
      return parsed
    } catch {
      fail('invalid JSON: the string has a control character, an unknown escape or no end')
    }
  }
  function scalar(): unknown {
    SCALAR.lastIndex = position
    const [token] = SCALAR.exec(text) ?? expected('a value')
    const parsed: unknown = JSON.parse(token)
    if (numbers !== 'written' && (parsed === Infinity || parsed === -Infinity))
      fail('the number is too large')
    position += token.length
    if (typeof parsed !== 'number') return parsed
    if (!Number.isSafeInteger(parsed) && EXACT_INTEGER.test(token)) return BigInt(token)
    const isKept =
      numbers === undefined ||
      String(parsed) === token ||
      (numbers === 'exact' && isSameNumber(parsed, token))
    return isKept ? parsed : new ExactNumber(token)
  }
  function value(depth: number): unknown {
    const first = peek()
    if (first === '"') return string()
    if (first !== '[' && first !== '{') return scalar()
    if (depth === depthMax) fail(`it is nested more than ${depthMax} levels deep`)
    position++
    if (first === '[') {
      if (take(']')) return []
      const start = items.length
      do items.push(value(depth + 1))
      while (take(','))
      return take(']') ? items.splice(start) : expected('"," or "]"')
    }
    const object: Record<string, unknown> = {}
    if (take('}')) return object
    do {
      const key = string()
      if (!take(':')) expected('":"')
      setProperty(object, key, value(depth + 1))
    } while (take(','))
    return take('}') ? object : expected('"," or "}"')
  }

  const parsed = value(0)
  return peek() === undefined ? parsed : expected('the end')
}

export interface JsonLayout {
  readonly sortsKeys?: boolean
  /** Default: everything on one line. */
  readonly isIndented?: boolean
  /** Prints the nearest double for an `ExactNumber`. */
  readonly roundsNumbers?: boolean
}

/** As `JSON.stringify`, with all digits of bigints and exact numbers. */
export function stringifyJson(value: unknown, layout: JsonLayout = {}): string {
  // Collect tokens and join them once. Joining at each level would copy the text once per level of nesting.
  const tokens: string[] = []
  addTokens(tokens, value, layout, '\n')
  return tokens.join('')
}

function addTokens(tokens: string[], value: unknown, layout: JsonLayout, margin: string): void {
  if (typeof value !== 'object' || value === null || value instanceof ExactNumber) {
    tokens.push(stringifyScalar(value, layout))
    return
  }
  if ('toJSON' in value && typeof value.toJSON === 'function') {
    const converted = (value.toJSON as () => unknown).call(value)
    if (converted !== value) {
      addTokens(tokens, converted, layout, margin)
      return
    }
  }
  const isIndented = layout.isIndented === true
  const inner = isIndented ? `${margin}  ` : margin
  const isArray = isList(value)
  const entries = isArray ? null : Object.entries(value).filter(([, item]) => !isOmitted(item))
  if (layout.sortsKeys === true) entries?.sort(([a], [b]) => (a < b ? -1 : 1))
  const { length } = isArray ? value : entries!
  tokens.push(isArray ? '[' : '{')
  for (let index = 0; index < length; index++) {
    if (index > 0) tokens.push(',')
    if (isIndented) tokens.push(inner)
    if (entries !== null) tokens.push(JSON.stringify(entries[index]![0]), isIndented ? ': ' : ':')
    addTokens(tokens, isArray ? value[index] : entries![index]![1], layout, inner)
  }
  if (isIndented && length > 0) tokens.push(margin)
  tokens.push(isArray ? ']' : '}')
}

function stringifyScalar(value: unknown, layout: JsonLayout): string {
  if (typeof value === 'bigint') return String(value)
  if (value instanceof ExactNumber) return layout.roundsNumbers === true ? String(Number(value)) : value.text
  return isOmitted(value) ? 'null' : JSON.stringify(value)
}

function isOmitted(value: unknown): boolean {
  return value === undefined || typeof value === 'function' || typeof value === 'symbol'
}
