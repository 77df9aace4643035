/**
 * Validates JSON text without building its values. It accepts exactly what `JSON.parse` accepts, at any
 * depth.
 *
 * `JSON.parse` is too expensive for untrusted bodies. It allocates an array for every two bytes of `[[[…]]]`,
 * and a 1 kB gzip body can expand to half a million such arrays. Limiting the depth is no solution, because
 * that would reject valid bodies. This scanner needs only one step for each token, and one byte for each
 * level of nesting.
 *
 * @see RFC 8259
 */

const UNESCAPED = /[^"\\\x00-\x1f]*/y
const ESCAPE = /\\(?:["\\/bfnrt]|u[\da-fA-F]{4})/y
const SCALAR = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null/y
const QUOTE = 0x22
const COMMA = 0x2c
const DOT = 0x2e
const ZERO = 0x30
const NINE = 0x39
const COLON = 0x3a
const OPEN_ARRAY = 0x5b
const CLOSE_ARRAY = 0x5d
const OPEN_OBJECT = 0x7b
const CLOSE_OBJECT = 0x7d
const NO_LEVEL = -1

/**
 * Validates JSON text, and reports where the selected values are.
 *
 * @param selects - Called at the start of each value that is not inside a selected value. Returns whether to
 *   select the value. `depth` is the number of arrays and objects around it.
 * @param onValue - Called with the start and end position of each selected value.
 * @throws {SyntaxError} If the text is not JSON. The message quotes nothing from the text.
 */
export function scanJson(
  text: string,
  selects: (depth: number, start: number) => boolean = () => true,
  onValue?: (start: number, end: number) => void,
): void {
  /** A stack with the expected closing bracket of each open array or object. */
  let closers = new Uint8Array(32)
  let level = 0
  let selectedLevel = NO_LEVEL
  let start = 0
  let position = skipSpace(text, 0)
  for (;;) {
    if (level > 0 && closers[level - 1] === CLOSE_OBJECT) position = skipName(text, position)
    if (selectedLevel === NO_LEVEL && selects(level, position)) {
      selectedLevel = level
      start = position
    }
    const first = text.charCodeAt(position)
    if (first === OPEN_ARRAY || first === OPEN_OBJECT) {
      const closer = first === OPEN_ARRAY ? CLOSE_ARRAY : CLOSE_OBJECT
      position = skipSpace(text, position + 1)
      if (text.charCodeAt(position) !== closer) {
        if (level === closers.length) closers = doubled(closers)
        closers[level++] = closer
        continue
      }
      position++
    } else position = first === QUOTE ? skipString(text, position) : skipScalar(text, position)

    // A value has just ended. Each closing bracket that follows ends an enclosing array or object too.
    for (;;) {
      if (level === selectedLevel) {
        selectedLevel = NO_LEVEL
        onValue?.(start, position)
      }
      position = skipSpace(text, position)
      if (level === 0) {
        if (position < text.length) throw expected('the end', position)
        return
      }
      const next = text.charCodeAt(position)
      if (next === COMMA) break
      if (next !== closers[--level]) throw expected('a comma or a closing bracket', position)
      position++
    }
    position = skipSpace(text, position + 1)
  }
}

/**
 * Replaces each array or object that is nested inside `depth` others with `null`. The resulting text is cheap
 * to parse. With a `depth` of 1, `{"a":1,"b":[2]}` becomes `{"a":1,"b":null}`.
 *
 * @throws {SyntaxError} If the text is not JSON.
 */
export function shallowJson(text: string, depth: number): string {
  return replaceContainers(text, 'null', (level) => level === depth)
}

/**
 * Replaces each array or object that does not match the expected nesting with `false`. Unlike `null`, `false`
 * cannot be mistaken for an absent value.
 *
 * @param outline - The expected opening bracket at each level, such as `{[` for an object of arrays.
 * @throws {SyntaxError} If the text is not JSON.
 */
export function outlinedJson(text: string, outline: string): string {
  return replaceContainers(
    text,
    'false',
    (level, bracket) => level === outline.length || bracket !== outline.charCodeAt(level),
  )
}

function replaceContainers(
  text: string,
  replacement: string,
  selects: (depth: number, bracket: number) => boolean,
): string {
  const parts: string[] = []
  let copiedEnd = 0
  scanJson(
    text,
    (depth, start) => {
      const first = text.charCodeAt(start)
      return (first === OPEN_ARRAY || first === OPEN_OBJECT) && selects(depth, first)
    },
    (start, end) => {
      parts.push(text.slice(copiedEnd, start))
      copiedEnd = end
    },
  )
  parts.push(text.slice(copiedEnd))
  return parts.join(replacement)
}

function skipSpace(text: string, start: number): number {
  let position = start
  for (; position < text.length; position++) {
    const code = text.charCodeAt(position)
    if (code !== 0x20 && code !== 0x0a && code !== 0x0d && code !== 0x09) break
  }
  return position
}

/** Skips the name of an object member, and the colon after it. */
function skipName(text: string, start: number): number {
  if (text.charCodeAt(start) !== QUOTE) throw expected('a name in quotes', start)
  const position = skipSpace(text, skipString(text, start))
  if (text.charCodeAt(position) !== COLON) throw expected('a colon', position)
  return skipSpace(text, position + 1)
}

/**
 * Skips a string, one escape sequence at a time. A single regular expression for the whole string would use
 * stack space for each escape.
 */
function skipString(text: string, start: number): number {
  for (let position = start + 1; ;) {
    position = skip(UNESCAPED, text, position, 'text')
    if (text.charCodeAt(position) === QUOTE) return position + 1
    position = skip(ESCAPE, text, position, 'an escape or the end of the string')
  }
}

/**
 * Skips a number, `true`, `false` or `null`. A plain integer is scanned in a loop, which is cheaper than
 * calling the regular expression.
 */
function skipScalar(text: string, start: number): number {
  let position = start
  let code = text.charCodeAt(position)
  while (code >= ZERO && code <= NINE) code = text.charCodeAt(++position)
  const isInteger = position > start && code !== DOT && text[position] !== 'e' && text[position] !== 'E'
  const isPlain = isInteger && (position === start + 1 || text.charCodeAt(start) !== ZERO)
  return isPlain ? position : skip(SCALAR, text, start, 'a value')
}

function skip(pattern: RegExp, text: string, position: number, what: string): number {
  pattern.lastIndex = position
  if (!pattern.test(text)) throw expected(what, position)
  return pattern.lastIndex
}

function doubled(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
  const larger = new Uint8Array(2 * bytes.length)
  larger.set(bytes)
  return larger
}

function expected(what: string, position: number): SyntaxError {
  return new SyntaxError(`expected ${what} at position ${position}`)
}
