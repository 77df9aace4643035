/**
 * Finds YAML mistakes for which the parser gives no useful error: text that only looks like a space or a comment, and aliases
 * that expand to too much text.
 */
import { isAlias, isCollection, isNode, isPair, visit, type Document } from 'yaml'

export interface Fault {
  readonly offset: number
  readonly cause: string
}

/** An unquoted value that YAML probably interprets differently than the author intended. */
export interface Lookalike extends Fault {
  readonly startOffset: number
  readonly endOffset: number
}

const ODD_SPACE = /[\u00a0\u2000-\u200b\u202f\u205f\u3000\ufeff]/.source
/** Matches an unusual space at the start or end of a word. Between two words, such a character is accepted as part of a name. */
const MISPLACED_SPACE = new RegExp(`(?<=^|[\\s:-])${ODD_SPACE}|${ODD_SPACE}(?=$|[\\s#])`)
const FOREIGN_COMMENT = /(?<=^|\s)\/\/|(?<=^|\s)\/\*/

export function findLookalikes(document: Document, text: string): Lookalike[] {
  const found: Lookalike[] = []
  visit(document, {
    Scalar(_key, { type, range }) {
      if (type !== 'PLAIN' || !range) return
      const [startOffset, endOffset] = range
      const source = text.slice(startOffset, endOffset)
      if (source.startsWith('```'))
        found.push({
          offset: startOffset,
          cause: 'a Markdown fence is not YAML. Remove it',
          startOffset,
          endOffset,
        })
      const space = MISPLACED_SPACE.exec(source)
      const match = space ?? FOREIGN_COMMENT.exec(source)
      if (match === null) return
      const code = match[0].charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')
      const cause =
        space === null
          ? `${match[0]} does not start a comment in YAML or JSON. Remove it, or use #`
          : `${code === '00A0' ? 'a non-breaking' : 'a special'} space (U+${code}) is not a space in YAML or JSON. Replace it with a plain space`
      found.push({ offset: startOffset + match.index, cause, startOffset, endOffset })
    },
  })
  return found
}

/** The offset of the alias with which the document would exceed `lengthMax` characters, if every alias were written out. */
export function findOverexpansion(document: Document, length: number, lengthMax: number): number | null {
  const lengths = new Map<string, number>()
  let total = length
  const walk = (value: unknown): number | null => {
    if (isPair(value)) return walk(value.key) ?? walk(value.value)
    if (!isNode(value)) return null
    const [start = 0, end = 0] = value.range ?? []
    if (isAlias(value)) {
      total += lengths.get(value.source) ?? 0
      return total > lengthMax ? start : null
    }
    const before = total
    for (const item of isCollection(value) ? value.items : []) {
      const offset = walk(item)
      if (offset !== null) return offset
    }
    if (value.anchor !== undefined) lengths.set(value.anchor, end - start + total - before)
    return null
  }
  return walk(document.contents)
}
