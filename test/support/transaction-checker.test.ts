import { expect, it } from 'vitest'
import { checkTransactions, type SeenRecord, type WrittenTransaction } from './transaction-checker.ts'

const A = { id: 'a', log: 'events-0', key: null, offset: 0 }
const B = { id: 'b', log: 'table-0', key: 'k', offset: 0 }
const NEWER = { id: 'c', log: 'table-0', key: 'k', offset: 2 }

const written = (outcome: WrittenTransaction['outcome'], records = [A, B]) => ({
  id: 't',
  outcome,
  records,
  position: null,
})

function kinds(history: WrittenTransaction[], reads: SeenRecord[][], positions: [string, number][] = []) {
  const byReader = new Map(reads.map((records, index) => [`reader ${index}`, records]))
  return checkTransactions(history, { reads: byReader, positions: new Map(positions) }).map(
    ({ kind }) => kind,
  )
}

it.each([
  ['committed', [A, B], []],
  ['committed', [], ['lost transaction']],
  ['committed', [A], ['torn transaction']],
  ['committed', [A, B, A], ['duplicated']],
  ['aborted', [], []],
  ['aborted', [B], ['aborted read']],
  ['unknown', [], []],
  ['unknown', [A, B], []],
  ['unknown', [B], ['torn transaction']],
] as const)('judges a transaction with outcome %s (case %#)', (outcome, read, expected) => {
  expect(kinds([written(outcome)], [[...read]])).toEqual(expected)
})

it('requires all readers to agree on an unknown outcome', () => {
  expect(kinds([written('unknown')], [[A, B], []])).toEqual(['lost transaction'])
})

it('lets compaction remove only the older record of a key', () => {
  const history = [written('committed'), written('committed', [NEWER])]
  expect(kinds(history, [[A, NEWER]])).toEqual([])
  expect(kinds(history, [[A, B]])).toEqual(['lost transaction'])
})

it('requires group offsets to share the outcome of their transaction', () => {
  const position = { groupId: 'g', offset: 7 }
  expect(kinds([{ ...written('committed'), position }], [[A, B]], [['g', 7]])).toEqual([])
  expect(kinds([{ ...written('committed'), position }], [[A, B]])).toEqual(['torn transaction'])
  expect(kinds([{ ...written('unknown'), position }], [[]], [['g', 7]])).toEqual(['torn transaction'])
})
