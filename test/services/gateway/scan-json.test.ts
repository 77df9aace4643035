import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { outlinedJson, scanJson, shallowJson } from '../../../src/services/gateway/scan-json.ts'

const RUNS = { seed: Number(process.env.SEED ?? 1), numRuns: 5000 }
const PIECES = [
  ...Array.from('[]{},:"\\/ \t\r\n\f\0\x1f\x7f\xa0\ufeff\ud800-+.01eEux'),
  ...['true', 'false', 'null', 'nul', '"a"', '"a":', '\\u00e9', '\\u00g9', '\\n', '1e999', '[]', '{}'],
]
const piece = fc.constantFrom(...PIECES)
const json = fc
  .tuple(fc.jsonValue(), fc.constantFrom('', '\t', ' \r'))
  .map(([value, indent]) => JSON.stringify(value, null, indent))

function accepts(read, text) {
  try {
    read(text)
    return true
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error
    return false
  }
}

it('scanJson() accepts exactly what JSON.parse accepts', async () => {
  const damaged = fc
    .tuple(json, fc.nat(), fc.nat(1), fc.option(piece, { nil: '', freq: 3 }))
    .map(([text, at, removed, added]) =>
      Array.from(text)
        .toSpliced(at % text.length, removed, added)
        .join(''),
    )
  const jumbled = fc.array(piece, { maxLength: 6 }).map((pieces) => pieces.join(''))
  await fc.assert(
    fc.property(
      fc.oneof(json, damaged, jumbled),
      (text) => accepts(scanJson, text) === accepts(JSON.parse, text),
    ),
    RUNS,
  )
})

it('scanJson() matches brackets at any depth, and reads any number of escapes', () => {
  const [opening, closing] = ['[{"a":'.repeat(200_000), '}]'.repeat(200_000)]
  expect(accepts(scanJson, `${opening}1${closing}`)).toBe(true)
  expect(accepts(scanJson, `${opening}1${closing.slice(0, -2)}]}`)).toBe(false)
  expect(accepts(scanJson, `"${'a\\n'.repeat(700_000)}"`)).toBe(true)
})

it('shallowJson() changes the value only below its depth', async () => {
  const cut = (value, depth) => {
    if (typeof value !== 'object' || value === null) return value
    if (depth === 0) return null
    if (Array.isArray(value)) return value.map((item) => cut(item, depth - 1))
    return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, cut(item, depth - 1)]))
  }
  await fc.assert(
    fc.property(json, fc.nat(3), (text, depth) => {
      expect(JSON.stringify(JSON.parse(shallowJson(text, depth)))).toBe(
        JSON.stringify(cut(JSON.parse(text), depth)),
      )
    }),
    RUNS,
  )
})

it('outlinedJson() keeps only the arrays and objects that fit the outline', async () => {
  const cut = (value, outline) => {
    if (typeof value !== 'object' || value === null) return value
    if (outline[0] !== (Array.isArray(value) ? '[' : '{')) return false
    if (Array.isArray(value)) return value.map((item) => cut(item, outline.slice(1)))
    return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, cut(item, outline.slice(1))]))
  }
  const outlines = fc.array(fc.constantFrom('[', '{'), { maxLength: 4 }).map((brackets) => brackets.join(''))
  await fc.assert(
    fc.property(json, outlines, (text, outline) => {
      expect(JSON.stringify(JSON.parse(outlinedJson(text, outline)))).toBe(
        JSON.stringify(cut(JSON.parse(text), outline)),
      )
    }),
    RUNS,
  )
})
