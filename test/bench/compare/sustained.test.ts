import { afterEach, describe, expect, it, vi } from 'vitest'
import { findPairedRatio } from '../../../bench/paired-ratio.ts'
import {
  sustainedNotes,
  sustainedRatios,
  sustainedTable,
  warmUpTable,
} from '../../../bench/compare/sustained-table.ts'
import { timelineMetrics } from '../../../bench/compare/timeline.ts'
import { warmUntilFlat } from '../../../bench/warm-up.ts'
import { parseToolOutput } from '../../../bench/generators/kafka-tools.ts'
import { NO_CONDITIONS } from '../../../bench/workload.ts'

const resultOf = (name, metrics) => ({
  workload: 'sustained',
  name,
  conditions: NO_CONDITIONS,
  repetitions: Object.values(metrics)[0].length,
  metrics: Object.entries(metrics).map(([name, values]) => ({ name, unit: '', values })),
})

describe('findPairedRatio()', () => {
  it('is not widened by what slows both systems in a round', () => {
    const { ratio, interval } = findPairedRatio([200, 20, 80], [100, 10, 40])
    expect([ratio, ...interval].map((value) => value.toFixed(6))).toEqual(Array(3).fill('2.000000'))
  })

  // Logarithms of +1 and -1 have a standard error of 1 / sqrt(rounds - 1).
  it.each([
    [2, 12.706],
    [6, 2.571],
    [12, 2.201],
    [30, 2.045],
  ])("uses Student's t with %i rounds", (rounds, t) => {
    const first = Array.from({ length: rounds }, (_, round) => Math.exp(round % 2 === 0 ? 1 : -1))
    const { interval } = findPairedRatio(first, Array(rounds).fill(1))
    expect(Math.log(interval[1]) * Math.sqrt(rounds - 1)).toBeCloseTo(t, 2)
    expect(interval[0] * interval[1]).toBeCloseTo(1)
  })

  it('pairs only the rounds that both have finished', () => {
    expect(findPairedRatio([4, 100], [2])).toEqual({ ratio: 2, interval: null })
    expect(findPairedRatio([], [2])).toBeNull()
  })
})

describe('the sustained table', () => {
  const cases = [
    resultOf('Millrace disk: bulk', {
      throughput: [200, 800],
      'brokers RSS peak': [5, 6],
      load: [30, 31],
      deleted: [1, 0],
    }),
    resultOf('Kafka: bulk', {
      throughput: [100, 400],
      'brokers RSS peak': [20, 30],
      load: [30, 30.5],
      deleted: [0, 0],
    }),
    resultOf('Millrace disk: ping', {
      mean: [1500, 1500],
      throughput: [1, 1],
      load: [40, 40],
      deleted: [2, 2],
    }),
  ]

  it('has a column for each entrant, and one figure in each cell', () => {
    expect(sustainedTable(cases)).toEqual({
      header: ['Case', 'Measure', 'Millrace', 'Kafka, no fsync'],
      rows: [
        ['bulk', 'MB/s', '400', '200'],
        ['', 'Peak RSS, MB', '5.48', '24.5'],
        ['ping', 'End to end, mean ms', '1.50', ''],
      ],
    })
  })

  it('divides Millrace by each other entrant', () => {
    expect(sustainedRatios(cases).rows).toEqual([
      ['bulk', 'Kafka, no fsync', '2.00', '2.00', '2.00', '', '', ''],
    ])
  })

  it('states the shortest load, and names an entrant whose retention deleted nothing', () => {
    const [legend, warning] = sustainedNotes(cases)
    expect(legend).toContain('at least 60 s of load in 2 rounds')
    expect(legend).toContain('during 3 of 6 measurements')
    expect(warning).toContain('rounds of Kafka: bulk.')
    expect(sustainedNotes([cases[0]])).toHaveLength(1)
  })
})

describe('warmUntilFlat()', () => {
  afterEach(() => vi.restoreAllMocks())

  /** A turn takes 10 s. */
  function warm(costAt, durationMsMin) {
    let turns = 0
    vi.spyOn(performance, 'now').mockImplementation(() => turns * 10_000)
    const metricsOf = (value) => [
      { name: 'brokers CPU', unit: 's/GB', value: 1 },
      { name: 'brokers CPU', unit: 's/M records', value },
    ]
    return warmUntilFlat(async () => [{ metrics: metricsOf(costAt(turns++)) }], durationMsMin)
  }

  it('goes on until the cost has stopped falling, and records the curve', async () => {
    const curve = await warm((turn) => Math.max(12, 45 - turn), 25_000)
    expect(curve.isFlat).toBe(true)
    expect(curve.points.length).toBeGreaterThan(34)
    const [row] = warmUpTable([{ system: 'Kafka', load: 'mixed', ...curve }]).rows
    expect([row[3], row[6]]).toEqual(['45.0', '12.0'])
  })

  it('lasts for the least time, and gives up on a curve that keeps falling', async () => {
    expect((await warm(() => 12, 300_000)).points).toHaveLength(30)
    expect((await warm(() => 12, 0)).points).toEqual([])
    expect((await warm((turn) => 0.9 ** turn, 25_000)).isFlat).toBe(false)
  })
})

it('a timeline has the first, slowest and last rate, and the memory after the first and the last period', () => {
  const samples = [0, 50, 60, 90].map((mb, index) => ({
    bytes: mb * 1e6,
    residentBytes: index * 1e6,
    atMs: index * 1000,
  }))
  expect(timelineMetrics(samples).map(({ value }) => value)).toEqual([50, 10, 30, 1, 3])
})

describe('parseToolOutput()', () => {
  const produced = [
    '400 records sent, 80.0 records/sec (0.08 MB/sec), 9.0 ms avg latency, 20.0 ms max latency.',
    '500 records sent, 250.000000 records/sec (0.24 MB/sec), 9.00 ms avg latency, 20.00 ms max latency, 8 ms 50th, 12 ms 95th, 15 ms 99th, 20 ms 99.9th.',
  ].join('\n')

  it('reads the summary, not a progress line', () => {
    expect(parseToolOutput('ProducerPerformance', produced, 500)).toEqual({ records: 500, elapsedMs: 2000 })
    expect(parseToolOutput('EndToEndLatency', '0\t31.5\nAvg latency: 1.5000 ms\n', 200).elapsedMs).toBe(300)
  })

  it('fails if records were not acknowledged', () => {
    expect(() => parseToolOutput('ProducerPerformance', produced, 600)).toThrow('a summary of 600 records')
  })
})
