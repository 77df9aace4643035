import { expect, it } from 'vitest'
import { pairedTable } from '../../../bench/compare/paired-table.ts'

const resultOf = (name, values) => ({
  workload: 'paired',
  name,
  metrics: [
    { name: 'brokers CPU', unit: 's/GB', values: values.map(() => 1) },
    { name: 'brokers CPU', unit: 's/M records', values },
  ],
})

it('divides this build by each other round by round, and finds a change only if the interval excludes 1', () => {
  const { rows } = pairedTable([
    resultOf('Millrace disk: lz4', [9, 18, 36]),
    resultOf('Baseline disk: lz4', [10, 20, 40]),
    resultOf('Millrace again: lz4', [10, 18, 32.4]),
    resultOf('Millrace disk: zstd', [4, 16]),
    resultOf('Baseline disk: zstd', [2, 8]),
    resultOf('Millrace again: zstd', [4]),
    resultOf('Baseline disk: this build failed', [1, 1]),
  ])

  expect(rows).toEqual([
    ['lz4', 'Baseline', '18.0', '20.0', '0.90', '0.90', '0.90', 'less CPU'],
    ['', 'Millrace again', '18.0', '18.0', '1.00', '0.77', '1.30', 'within the noise'],
    ['zstd', 'Baseline', '8.00', '4.00', '2.00', '2.00', '2.00', 'more CPU'],
    ['', 'Millrace again', '8.00', '4.00', '1.00', '', '', 'too few rounds'],
  ])
})
