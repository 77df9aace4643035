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

describe('findCompleteReplica', () => {
  it('R20: waits for a second report, and elects the highest epoch, then the highest end', () => {
    expect(findCompleteReplica(among([1, 2, 3]), [report(1, 4, 90)])).toBeNull()
    expect(findCompleteReplica(among([1, 2, 3]), [report(1, 4, 90), report(2, 5, 80)])).toBe(2)
    expect(findCompleteReplica(among([1, 2, 3]), [report(1, 5, 70), report(3, 5, 80)])).toBe(3)
  })

  it('elects the only candidate, and counts no other replica', () => {
    expect(findCompleteReplica(among([2]), [report(1, 9, 99), report(2, 1, 5)])).toBe(2)
    expect(findCompleteReplica(among([2, 3]), [report(1, 9, 99), report(2, 1, 5)])).toBeNull()
    expect(findCompleteReplica(among([]), [report(1, 9, 99)])).toBeNull()
  })

  it('waits for a second machine if the candidates have one', () => {
    const reports = [report(1, 1, 5), report(2, 1, 5)]
    expect(
      findCompleteReplica(among([1, 2, 3], { machineOf: (id: number) => (id < 3 ? 'a' : 'b') }), reports),
    ).toBeNull()
    expect(findCompleteReplica(among([1, 2, 3], { machineOf: () => 'a' }), reports)).toBe(1)
  })

  it('waits for all candidates if acknowledgements were not synced', () => {
    const reports = [1, 2, 3].map((id) => report(id, 1, id, { isSynced: false }))
    expect(findCompleteReplica(among([1, 2, 3]), reports.slice(0, 2))).toBeNull()
    expect(findCompleteReplica(among([1, 2, 3]), reports)).toBe(3)
  })

  it('R21: elects no leader from incomplete logs alone', () => {
    const incomplete = [1, 2].map((id) => report(id, 1, 5, { isIncomplete: true }))
    expect(findCompleteReplica(among([1]), incomplete)).toBeNull()
    expect(findCompleteReplica(among([1, 2, 3]), incomplete)).toBeNull()
    expect(findCompleteReplica(among([1, 2, 3]), [...incomplete, report(3, 1, 5)])).toBe(3)
  })

  it('passes over a fenced broker with the longest log only if the others suffice', () => {
    const electorate = among([1, 2, 3], { mayLead: (id: number) => id !== 1 })
    expect(findCompleteReplica(electorate, [report(1, 1, 9), report(2, 1, 5)])).toBeNull()
    expect(findCompleteReplica(electorate, [report(1, 1, 5), report(2, 1, 5)])).toBe(2)
    expect(findCompleteReplica(electorate, [report(1, 1, 9), report(2, 1, 5), report(3, 1, 6)])).toBe(3)
  })

  it('compares a log without an epoch by its end', () => {
    expect(findCompleteReplica(among([1, 2]), [report(1, 3, 10), report(2, -1, 50)])).toBe(2)
  })
})

it('prefers an intact candidate in an unclean election, and otherwise the longest log', () => {
  const stale = report(1, 9, 99)
  expect(findBestReplica(among([2, 3]), [stale, report(2, 1, 5)])).toBe(2)
  expect(findBestReplica(among([2, 3]), [stale, report(2, 1, 5, { isIncomplete: true })])).toBe(1)
  expect(findBestReplica(among([2, 3]), [])).toBeNull()
})
