import { describe, expect, it } from 'vitest'
import { readCallgrindProfile } from '../../../bench/counts/callgrind-profile.ts'
import { findGrowth } from '../../../bench/counts/compare-counts.ts'

const PERF_MAP = `
1000 100 JS:~collected file:///m/dist/src/client/old.js:1:1
1000 100 JS:*append file:///m/dist/src/log/log-core.js:10:5
2000 100 JS:^get size file:///m/dist/src/bytes/byte-writer.js:3:5
3000 100 JS:*'send file:///m/dist/src/client/producer.js:7:1
4000 100 JS:*#step file:///m/dist/src/env/sim/simulation.js:9:1
5000 100 JS:*processImmediate node:internal/timers:435:28
`

/** A dump in which each context has executed so many instructions. */
const dumpOf = (contexts: Record<string, number>) =>
  Object.entries(contexts)
    .map(([context, count], index) => `fn=(${index}) ${context}\n0 ${count}`)
    .join('\n')

const read = (dump: string) =>
  readCallgrindProfile(dump, PERF_MAP)
    .per(10)
    .map(({ part, name, amount }) => `${part}: ${name}: ${amount}`)

describe('readCallgrindProfile()', () => {
  it('charges native code to the JavaScript that called it, and shared code to the part that called it', () => {
    const dump = dumpOf({
      "0x1010'0x4000'0x5000": 500,
      "memcpy'0x1020'0x4000": 400,
      "0x2000'0x3000'0x4000": 80,
      "0x2000'0x1000'0x4000": 70,
      "0x4000'0x5000": 60,
      "RunMicrotasks'0x5000": 50,
      "_ZN2v88internal9Scavenger7ProcessE'0x1000": 40,
      "_ZN2v88internal8compiler8PipelineE'0x1000": 30,
    })

    expect(read(dump)).toEqual([
      'broker: append src/log/log-core.ts: 90',
      'client: get size src/bytes/byte-writer.ts: 8',
      'broker: get size src/bytes/byte-writer.ts: 7',
      'simulator: #step src/env/sim/simulation.ts: 6',
      'runtime: processImmediate: 5',
      'collector: (garbage collection): 4',
      'compiler: (compilation): 3',
    ])
  })

  it('counts a callee once, and resolves names that were given earlier', () => {
    const dump = "fn=(1) 0x1000\n0 100\ncfn=(2) 0x3000'0x1000\ncalls=1 0\n0 700\n+2 200\nfn=(2)\n* 700"

    expect(read(dump)).toEqual([
      'client: send src/client/producer.ts: 70',
      'broker: append src/log/log-core.ts: 30',
    ])
  })

  it.each([
    '_ZN2v88internal18IncrementalMarking5StartENS0_16GarbageCollectorE',
    '_ZN2v88internal18IncrementalMarking4StepEdNS0_10StepOriginE',
    '_ZN2v88internal20MarkCompactCollector14CollectGarbageEv',
  ])('rejects a count that a full collection disturbed: %s', (symbol) => {
    expect(() => read(dumpOf({ '0x1000': 500, [`${symbol}'0x1000`]: 1 }))).toThrow('full garbage collection')
  })
})

describe('findGrowth()', () => {
  const counts = (broker: number, client: number, simulator: number) => [
    {
      workload: 'fetch' as const,
      partitions: 512,
      unit: 'bytes' as const,
      costs: [
        { part: 'broker' as const, name: 'a', amount: broker },
        { part: 'client' as const, name: 'b', amount: client },
        { part: 'simulator' as const, name: 'c', amount: simulator },
      ],
    },
  ]

  it('reports a product count that has grown by 5 %, even if another has shrunk', () => {
    expect(findGrowth(counts(1000, 1000, 1000), counts(1050, 500, 1000))).toEqual([
      "fetch, partitions=512: the broker's bytes grew from 1000 to 1050",
    ])
    expect(findGrowth(counts(1000, 1000, 1000), counts(500, 1050, 1000))).toHaveLength(1)
  })

  it('ignores less growth, and the simulator', () => {
    expect(findGrowth(counts(1000, 1000, 1000), counts(1049, 1049, 2000))).toEqual([])
  })
})
