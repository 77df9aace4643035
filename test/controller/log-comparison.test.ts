import { describe, expect, it } from 'vitest'
import { findBestReplica, findCompleteReplica } from '../../src/controller/log-comparison.ts'

const report = (brokerId: number, lastEpoch: number, endOffset: number, rest = {}) => ({
  ...{ brokerId, lastEpoch, endOffset, isIncomplete: false, isSynced: true, ...rest },
})
const among = (candidates: number[], rest = {}) => ({
  candidates,
  mayLead: () => true,
  machineOf: (id: number) => `host ${id}`,
  ...rest,
})
const winnerOf = (electorate, reports) => findCompleteReplica(electorate, reports)?.leader ?? null

describe('findCompleteReplica', () => {
  it('R20: waits for a second report, and elects the highest epoch, then the highest end', () => {
    expect(winnerOf(among([1, 2, 3]), [report(1, 4, 90)])).toBeNull()
    expect(winnerOf(among([1, 2, 3]), [report(1, 4, 90), report(2, 5, 80)])).toBe(2)
    expect(winnerOf(among([1, 2, 3]), [report(1, 5, 70), report(3, 5, 80)])).toBe(3)
  })

  it('elects the only candidate, and counts no other replica', () => {
    expect(winnerOf(among([2]), [report(1, 9, 99), report(2, 1, 5)])).toBe(2)
    expect(winnerOf(among([2, 3]), [report(1, 9, 99), report(2, 1, 5)])).toBeNull()
    expect(winnerOf(among([]), [report(1, 9, 99)])).toBeNull()
  })

  it('waits for a second machine if the candidates have one', () => {
    const reports = [report(1, 1, 5), report(2, 1, 5)]
    expect(
      winnerOf(among([1, 2, 3], { machineOf: (id: number) => (id < 3 ? 'a' : 'b') }), reports),
    ).toBeNull()
    expect(winnerOf(among([1, 2, 3], { machineOf: () => 'a' }), reports)).toBe(1)
  })

  it('waits for all candidates if acknowledgements were not synced', () => {
    const reports = [1, 2, 3].map((id) => report(id, 1, id, { isSynced: false }))
    expect(winnerOf(among([1, 2, 3]), reports.slice(0, 2))).toBeNull()
    expect(winnerOf(among([1, 2, 3]), reports)).toBe(3)
  })

  it('R21: elects no leader from incomplete logs alone', () => {
    const incomplete = [1, 2].map((id) => report(id, 1, 5, { isIncomplete: true }))
    expect(winnerOf(among([1]), incomplete)).toBeNull()
    expect(winnerOf(among([1, 2, 3]), incomplete)).toBeNull()
    expect(winnerOf(among([1, 2, 3]), [...incomplete, report(3, 1, 5)])).toBe(3)
  })

  it('passes over a fenced broker with the longest log only if the others suffice', () => {
    const electorate = among([1, 2, 3], { mayLead: (id: number) => id !== 1 })
    expect(winnerOf(electorate, [report(1, 1, 9), report(2, 1, 5)])).toBeNull()
    expect(winnerOf(electorate, [report(1, 1, 5), report(2, 1, 5)])).toBe(2)
    expect(winnerOf(electorate, [report(1, 1, 9), report(2, 1, 5), report(3, 1, 6)])).toBe(3)
  })

  it('compares a log without an epoch by its end', () => {
    expect(winnerOf(among([1, 2]), [report(1, 3, 10), report(2, -1, 50)])).toBe(2)
  })
})

it('prefers an intact candidate in an unclean election, and otherwise the longest log', () => {
  const stale = report(1, 9, 99)
  expect(findBestReplica(among([2, 3]), [stale, report(2, 1, 5)])).toBe(2)
  expect(findBestReplica(among([2, 3]), [stale, report(2, 1, 5, { isIncomplete: true })])).toBe(1)
  expect(findBestReplica(among([2, 3]), [])).toBeNull()
})

describe('committed records that the longest log lacks', () => {
  const history = (...starts: number[][]) => starts.map(([epoch, startOffset]) => ({ epoch, startOffset }))
  /** An old copy that ends in uncommitted records of epoch 5, and logs whose records of epoch 4 were committed later. */
  const later = (id: number) => report(id, 5, 12, { epochs: history([4, 0], [5, 10]) })
  const earlier = (id: number, committedEndOffset: number) =>
    report(id, 4, 15, { epochs: history([4, 0]), committedEpoch: 4, committedEndOffset })

  it('R22: two logs that contradict each other elect no leader', () => {
    expect(winnerOf(among([1, 2, 3]), [later(1), earlier(2, 15)])).toBeNull()
    expect(winnerOf(among([1, 2, 3]), [later(1), earlier(2, 10)])).toBe(1)
  })

  it('R22: the third log decides', () => {
    const verdict = (third) => findCompleteReplica(among([1, 2, 3]), [later(1), earlier(2, 15), third])
    expect(verdict(earlier(3, 0))).toMatchObject({ leader: 2, overruled: [1] })
    expect(verdict(later(3))).toMatchObject({ leader: 1, overruled: [2] })
    expect(verdict({ ...later(3), isIncomplete: true })).toBeNull()
  })

  it('R22: two logs on one machine overrule no other', () => {
    const electorate = among([1, 2, 3], { machineOf: (id: number) => (id === 2 ? 'a' : 'b') })
    expect(winnerOf(electorate, [later(1), earlier(2, 15), later(3)])).toBeNull()
  })

  it('an unclean election passes over a candidate that lacks them', () => {
    expect(findBestReplica(among([1]), [report(1, 4, 5), earlier(2, 15)])).toBe(2)
  })
})
