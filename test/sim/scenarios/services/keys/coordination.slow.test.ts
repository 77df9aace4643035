/** Histories of keys, a lock and conditional appends under faults, checked by Porcupine. */
import { beforeAll, expect, it } from 'vitest'
import { buildPorcupine, go } from '../../../../support/porcupine.ts'
import { skipUnless } from '../../../../support/programs.ts'
import { runCoordination } from '../../../support/coordination-run.ts'

const FIRST_SEED = Number(process.env.SEED ?? 1)
const SEEDS = Array.from({ length: Number(process.env.SEEDS ?? 3) }, (_, index) => FIRST_SEED + index)

skipUnless(go)('Porcupine', () => {
  let porcupine
  beforeAll(() => void (porcupine = buildPorcupine()))

  it('rejects a stale read, two winners, two holders and a falling token, and allows a late unknown write', () => {
    const inTurn = (...operations) =>
      operations.map((op, index) => ({ call: 2 * index + 1, return: 2 * index + 2, ...op }))
    const put = (value) => ({ kind: 'write', written: [value, null], succeeded: true })
    const read = (value) => ({ kind: 'read', read: [value, null] })
    const [acquire, release] = ['acquire', 'release'].map((kind) => (token) => ({ kind, token }))
    const results = porcupine({
      'keys stale': inTurn(put('1'), put('2'), read('1')),
      'append twice': inTurn({ offset: 0, succeeded: true }, { offset: 0, succeeded: true }),
      'keyed twice': inTurn(
        { since: 0, offset: 0, succeeded: true },
        { since: 0, offset: 1, succeeded: true },
      ),
      'lock shared': inTurn(acquire(1), acquire(2), release(1), release(2)),
      'lock falling': inTurn(acquire(2), release(2), acquire(1)),
      'keys unknown': inTurn({ ...put('1'), return: 0 }, read(''), read('1')),
    })
    expect(Object.keys(results).filter((name) => results[name] !== 'Illegal')).toEqual(['keys unknown'])
    expect(results['keys unknown']).toBe('Ok')
  })

  it.each(SEEDS)('accepts the histories of seed %i', async (seed) => {
    const load = await runCoordination(seed)
    load.expectLinearizable(porcupine)
    const { staleWrites, expiries, reads, conflicts, grants, keyConflicts } = load.counts
    expect(
      Math.min(staleWrites / 5, expiries / 3, reads / 100, conflicts / 5, grants / 5, keyConflicts / 5),
      JSON.stringify(load.counts),
    ).toBeGreaterThan(1)
    if (process.env.SEEDS) console.log(seed, JSON.stringify(load.counts))
  })
})
