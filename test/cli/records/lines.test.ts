/** Lines are bytes: whatever the chunks, what was between line feeds comes out. */
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { findBytes, LINE_BYTES_MAX, LineSplitter } from '../../../cli/records/lines.ts'

function split(chunks: readonly Uint8Array[]): number[][] {
  const splitter = new LineSplitter()
  const lines: Uint8Array[] = []
  for (const chunk of chunks) {
    const ended = splitter.push(chunk)
    if (ended === 'too-long') throw new Error(`A line is longer than ${LINE_BYTES_MAX} bytes`)
    lines.push(...ended)
  }
  const last = splitter.end()
  if (last !== null) lines.push(last)
  return lines.map((line) => [...line])
}

describe('LineSplitter', () => {
  it('gives the same lines however the bytes are cut into chunks', async () => {
    const bytes = fc.array(fc.constantFrom(10, 13, 0, 255, 65), { maxLength: 40 })
    await fc.assert(
      fc.property(bytes, fc.array(fc.nat({ max: 40 }), { maxLength: 6 }), (content, cuts) => {
        const whole = Uint8Array.from(content)
        const places = [
          0,
          ...cuts.map((cut) => Math.min(cut, whole.length)).sort((a, b) => a - b),
          whole.length,
        ]
        const chunks = places.slice(1).map((end, index) => whole.subarray(places[index], end))
        expect(split(chunks)).toEqual(split([whole]))
      }),
    )
  })

  it('keeps empty lines and a last line without line feed, and makes none of a final line feed', () => {
    expect(split([Uint8Array.from([10, 65, 10, 10, 66])])).toEqual([[], [65], [], [66]])
    expect(split([Uint8Array.from([65, 10])])).toEqual([[65]])
    expect(split([])).toEqual([])
  })

  it('gives up on a line that never ends before it costs more than its bound', () => {
    const splitter = new LineSplitter()
    const chunk = new Uint8Array(LINE_BYTES_MAX / 10)
    for (let index = 0; index < 10; index++) expect(splitter.push(chunk)).toEqual([])
    expect(splitter.push(chunk)).toBe('too-long')
  })
})

describe('findBytes()', () => {
  it('finds the first whole separator', () => {
    const text = new TextEncoder()
    expect(findBytes(text.encode('a:b::c'), text.encode('::'))).toBe(3)
    expect(findBytes(text.encode('a:'), text.encode('::'))).toBe(-1)
    expect(findBytes(text.encode(''), text.encode(':'))).toBe(-1)
  })
})
