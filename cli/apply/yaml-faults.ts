/** Finds YAML mistakes that the parser accepts: names that differ from how they look, and aliases that expand to too much text. */
import { isAlias, isCollection, isNode, isPair, isScalar, visit, type Document } from 'yaml'
import { findTextFault, type TextFault } from '../../src/base/decode-text.ts'

/** YAML would make such a comment part of the unquoted name before it. */
const FOREIGN_COMMENT = /(?<=^|\s)\/[/*]/

/** Every scalar of a declaration counts as a key or a name. Its source is checked, so an escape in double quotes is accepted. */
export function findScalarFault(
  document: Document,
  text: string,
  lineOf: (offset: number) => number,
): TextFault | null {
  let fault: TextFault | null = null
  visit(document, {
    Node(_key, node) {
      if (isCollection(node) || !node.range) return undefined
      const [start, end] = node.range
      fault = findTextFault(text, 'name', start, end)
      const comment = isScalar(node) && node.type === 'PLAIN' && FOREIGN_COMMENT.exec(text.slice(start, end))
      if (comment)
        fault ??= {
          line: lineOf(start + comment.index),
          cause: `${comment[0]} does not start a comment in YAML or JSON`,
          remedy: 'Use # for a comment, or put the value in quotes',
        }
      return fault === null ? undefined : visit.BREAK
    },
  })
  return fault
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
