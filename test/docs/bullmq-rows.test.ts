/** Each row of from-bullmq.md that maps a call has a test on both systems. Those tests need Redis, and this check does not. */
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'

const read = (path: string): string => readFileSync(new URL(path, import.meta.url), 'utf8')

/** The first cell of each such row, without backticks. A row of "What Millrace lacks" counts if it offers a call instead. */
function rowsOf(guide: string): string[] {
  return guide.split('\n\n').flatMap((block) => {
    const [head, , ...rows] = block.split('\n').map((line) => line.split('|').map((cell) => cell.trim()))
    if (head![1] !== 'BullMQ') return []
    return rows
      .filter(([, theirs, ours]) => theirs!.includes('`') && (head![2] === 'Millrace' || ours!.includes('`')))
      .map(([, theirs]) => theirs!.replaceAll('`', ''))
  })
}

it('has a test for each row of the guide from BullMQ, and no other', () => {
  const rows = rowsOf(read('../../docs/applications/from-bullmq.md'))
  const tests = read('../compat/bullmq/guide.test.ts').matchAll(/^row\(\s*(['"])(.+?)\1,/gm)
  expect(rows.length).toBeGreaterThan(40)
  expect(Array.from(tests, ([, , title]) => title)).toEqual(rows)
})
