import { describe, expect, it } from 'vitest'
import { findComparisonTargets } from '../../../bench/compare/contest-targets.ts'
import { SEPARATOR } from '../../../bench/compare/names.ts'
import type { CaseResult } from '../../../bench/runner.ts'
import { NO_CONDITIONS } from '../../../bench/workload.ts'

const resultOf = (system: string, name: string, better: 'higher' | 'lower', median: number): CaseResult => ({
  workload: 'compare',
  name: `${system}${SEPARATOR}a contest`,
  conditions: { ...NO_CONDITIONS, acks: 'all' },
  repetitions: 1,
  metrics: [{ name, unit: better === 'higher' ? '1/s' : 'µs', better, median, min: median, max: median }],
  latency: null,
  workHash: '',
})

describe('findComparisonTargets()', () => {
  it('holds Millrace against the best of the others, by rate and by latency', () => {
    const rates = [200, 100, 300].map((rate, index) => resultOf(['Millrace', 'A', 'B'][index]!, 'records', 'higher', rate)) // prettier-ignore
    const latencies = [20, 30, 21].map((us, index) => resultOf(['Millrace', 'A', 'B'][index]!, 'p99', 'lower', us)) // prettier-ignore

    const [behind] = findComparisonTargets(rates)
    const [ahead] = findComparisonTargets(latencies)

    expect(behind).toEqual({
      target: 'a contest, records: ahead of every other system',
      measured: '200 1/s; the best other, B: 300',
      isReached: false,
    })
    expect(ahead).toMatchObject({ measured: '20.0 µs; the best other, B: 21.0', isReached: true })
  })

  it('counts Millrace by another client neither as Millrace nor as another', () => {
    const own = resultOf('Millrace', 'records', 'higher', 100)
    const byAnother = resultOf('Millrace by librdkafka', 'records', 'higher', 500)
    expect(findComparisonTargets([own, byAnother])).toEqual([])
    expect(findComparisonTargets([own, byAnother, resultOf('A', 'records', 'higher', 50)])).toMatchObject([
      { isReached: true },
    ])
  })
})
