import { describe, expect, it } from 'vitest'
import { findClusterTargets } from '../../bench/cluster-targets.ts'
import type { CaseResult } from '../../bench/runner.ts'
import { NO_CONDITIONS } from '../../bench/workload.ts'

type Figures = Readonly<Record<string, readonly [value: number, unit: string]>>

const caseOf = (workload: string, name: string, figures: Figures): CaseResult => ({
  workload,
  name,
  conditions: NO_CONDITIONS,
  repetitions: 1,
  metrics: Object.entries(figures).map(([metric, [median, unit]]) => {
    return { name: metric, unit, better: 'higher', median, min: median, max: median }
  }),
  latency: null,
  workHash: '',
})
const find = (text: string, ...cases: CaseResult[]) => {
  const get = (workload: string, name: string, metric: string, unit: string) =>
    cases
      .find((each) => each.workload === workload && each.name.startsWith(name))
      ?.metrics.find((each) => each.name === metric && each.unit === unit)?.median ?? null
  return findClusterTargets(get).find(({ target }) => target.includes(text))
}

describe('findClusterTargets()', () => {
  const os = caseOf('cluster-produce', '1 KiB, os', { throughput: [200, 'MB/s'] })
  const disk = caseOf('cluster-produce', '1 KiB, disk', { throughput: [169, 'MB/s'] })
  const skeletons = [
    caseOf('cluster-produce', 'replication skeleton, 64 KiB batches, os', { throughput: [300, 'MB/s'] }),
    caseOf('cluster-produce', 'replication skeleton, 256 KiB batches, os', { throughput: [410, 'MB/s'] }),
  ]

  it('holds disk against os of the same run', () => {
    expect(find('1 KiB, disk: at least 85 %', os, disk)).toMatchObject({
      measured: '84.5 %: 169 of 200 MB/s',
      isReached: false,
    })
    expect(find('1 KiB, disk: at least 85 %', disk)).toMatchObject({ measured: null, isReached: false })
  })

  it('holds a broker against the better of the batch sizes of bare replication, and only if both were run', () => {
    expect(find('1 KiB, os: at least 50 %', os, ...skeletons)).toMatchObject({
      measured: '48.8 %: 200 of 410 MB/s',
      isReached: false,
    })
    expect(find('1 KiB, os: at least 50 %', os, skeletons[0]!)).toMatchObject({ measured: null })
  })

  it('holds the pause after a kill against the session timeout', () => {
    const pause = (name: string) =>
      caseOf('fail-over', name, { 'without acks': [1800, 'ms'], 'session timeout': [9000, 'ms'] })
    const cases = [pause('leader killed'), pause('leader and controller killed')]
    expect(find('kill -9 of a leader:', ...cases)).toMatchObject({ isReached: false })
    expect(find('is the controller', ...cases)).toMatchObject({
      measured: '0.200 times: 1 800 against 9 000 ms',
      isReached: true,
    })
  })
})
