import { expect, it } from 'vitest'
import { caseName, SYSTEM, VERSUS_WORKLOAD, WHAT } from '../../../bench/versus/names.ts'
import { versusTables } from '../../../bench/versus/versus-tables.ts'
import { findVersusTargets } from '../../../bench/versus/versus-targets.ts'

const { disk, kafka, baselineDisk } = SYSTEM
const result = (system, what, figures) => ({
  workload: VERSUS_WORKLOAD,
  name: caseName(system, what),
  metrics: Object.entries(figures).map(([name, median]) => ({
    name,
    better: name === 'throughput' ? 'higher' : 'lower',
    median,
    min: median,
    max: median,
  })),
})
const measured = (...cases) => findVersusTargets(cases).filter((target) => target.measured !== null)

it('holds 128 partitions against Kafka and against one partition', () => {
  const targets = measured(
    result(disk, WHAT.produce(1), { throughput: 200 }),
    result(disk, WHAT.produce(128), { throughput: 139 }),
    result(kafka, WHAT.produce(128), { throughput: 139 }),
  )
  expect(targets).toMatchObject([
    { target: expect.stringContaining("Kafka's default"), isReached: true },
    { measured: '0.695 times: 139 against 200 MB/s', isReached: false },
  ])
})

it('counts a lower throughput and a higher latency against the baseline', () => {
  const against = (throughput, p99) =>
    measured(
      result(disk, WHAT.produce(1), { throughput }),
      result(baselineDisk, WHAT.produce(1), { throughput: 100 }),
      result(disk, WHAT.ack(1), { p99 }),
      result(baselineDisk, WHAT.ack(1), { p99: 100 }),
    )
  expect(against(90, 50)).toMatchObject([{ isReached: true }])
  expect(against(89, 50)).toMatchObject([{ isReached: false, measured: expect.stringContaining('0.890') }])
  expect(against(200, 125)).toMatchObject([{ isReached: false, measured: expect.stringContaining('0.800') }])
})

it('shows a column for each system that was measured', () => {
  const tables = versusTables([
    result(kafka, WHAT.produce(1), { throughput: 120 }),
    result(disk, WHAT.ack(1), { p50: 1500, p99: 12_000 }),
  ])
  expect(tables).toEqual([
    {
      header: ['Case', disk, kafka],
      rows: [
        [WHAT.produce(1), '', '120'],
        [WHAT.ack(1), '1.50 / 12.0 ms', ''],
      ],
    },
  ])
})
