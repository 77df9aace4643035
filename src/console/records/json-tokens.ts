/** Indents JSON without parsing its values, which would round large numbers and drop repeated keys. */

export interface JsonToken {
  readonly kind: 'key' | 'string' | 'literal' | 'layout'
  readonly text: string
}

/** The maximum indentation depth. Without it, the output for deeply nested input would grow quadratically. */
const DEPTH_MAX = 24
const TOKEN = /"(?:[^"\\]|\\.)*"?|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s"{}[\],:]+/g

/** @param json - Valid JSON, or the start of it. */
export function indentJson(json: string): JsonToken[] {
  const texts = json.match(TOKEN) ?? []
  let depth = 0
  const lineAt = (level: number): string => `\n${'  '.repeat(Math.min(level, DEPTH_MAX))}`
  return texts.map((text, index): JsonToken => {
    if (text === '{' || text === '[') return { kind: 'layout', text: text + lineAt(++depth) }
    if (text === '}' || text === ']') return { kind: 'layout', text: lineAt(--depth) + text }
    if (text === ',') return { kind: 'layout', text: text + lineAt(depth) }
    if (text === ':') return { kind: 'layout', text: ': ' }
    if (/^[{[]/.test(text)) return { kind: 'layout', text: text.replace(/\s/g, '') }
    if (text.startsWith('"')) return { kind: texts[index + 1] === ':' ? 'key' : 'string', text }
    return { kind: 'literal', text }
  })
}
