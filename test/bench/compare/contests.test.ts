import { describe, expect, it } from 'vitest'
import { comparisonTable } from '../../../bench/compare/comparison-table.ts'
import { contestsOf } from '../../../bench/compare/contests.ts'
import { SEPARATOR } from '../../../bench/compare/names.ts'
import type { CaseResult } from '../../../bench/runner.ts'
import { NO_CONDITIONS, type Conditions } from '../../../bench/workload.ts'

const resultOf = (system: string, records: number, conditions: Partial<Conditions> = {}): CaseResult => ({
  workload: 'neighbours',
  name: `${system}${SEPARATOR}produce 100 B`,
  conditions: {
    ...NO_CONDITIONS,
    durability: 'os',
    acks: 'all',
    recordBytes: 100,
    replicas: 3,
    transport: 'TCP',
    ...conditions,
  },
  repetitions: 3,
  metrics: [
    {
      name: 'throughput',
      unit: 'MB/s',
      better: 'higher',
      median: records,
      min: records - 10,
      max: records + 10,
    },
  ],
  latency: null,
  workHash: '',
})

describe('comparisonTable()', () => {
  it('shows medians, spread, and the ratio of the first to each other', () => {
    expect(comparisonTable([resultOf('ours', 200), resultOf('theirs', 100)])).toEqual({
      header: ['Case', 'System', 'MB/s', 'Rate ratio'],
      rows: [
        ['produce 100 B', 'ours', '200 (190–210)', ''],
        ['', 'theirs', '100 (90.0–110)', '2.00'],
      ],
    })
  })

  it('shows the costs and latencies of a paced case, whose durabilities may differ', () => {
    const paced = (system: string, durability: 'disk' | 'os', cpu: number): CaseResult => {
      const { metrics, ...result } = resultOf(system, 2, { durability, ratePerSecond: 2000 })
      const metric = (name: string, unit: string, median: number) => ({ ...metrics[0]!, name, unit, median })
      const costs = [
        metric('brokers CPU', 's/GB', 1),
        metric('brokers CPU', 's/M records', cpu),
        metric('process 1 CPU', 's/M records', cpu - 100),
        metric('process 2 CPU', 's/M records', 100),
      ]
      return {
        ...result,
        workload: 'versus-kafka',
        metrics: [...metrics, ...costs, metric('p50', 'µs', 1500)],
      }
    }

    expect(comparisonTable([paced('ours', 'disk', 300), paced('theirs', 'os', 500)])).toEqual({
      header: ['Case', 'System', 'CPU, µs/record', 'CPU ratio', 'CPU by process', 'p50, ms'],
      rows: [
        ['produce 100 B', 'ours', '300', '', '200 + 100', '1.50'],
        ['', 'theirs', '500', '0.600', '400 + 100', '1.50'],
      ],
    })
  })

  it('keeps apart what was measured apart, and leaves other workloads alone', () => {
    const consumed = { ...resultOf('ours', 300), name: `ours${SEPARATOR}consume 100 B` }
    const other = { ...resultOf('ours', 1), workload: 'produce' }
    const contests = contestsOf([resultOf('ours', 200), consumed, other], 'neighbours')
    expect(contests.map(({ what, results }) => [what, results.length])).toEqual([
      ['produce 100 B', 1],
      ['consume 100 B', 1],
    ])
  })
})
