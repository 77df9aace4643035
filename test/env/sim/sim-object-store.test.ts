/** The faults of the simulated bucket. Its ordinary behaviour is in test/conformance/object-store.slow.test.ts. */
import { expect, test } from 'vitest'
import { Simulation } from '../../../src/env/sim/simulation.ts'
import { outcome, outcomesOfAll, readText, utf8 } from '../../support/object-stores.ts'

const url = 's3://bucket/prefix'

function setUp(seed = 1) {
  const simulation = new Simulation({ seed })
  const open = (machine: string) => simulation.env(machine).openObjectStore!({ url, timeoutMs: 1000 })
  return { simulation, bucket: simulation.bucket, open }
}

test.each([
  [{ state: 'outage' }, /^STORE_UNAVAILABLE: .*unreachable/],
  [{ state: 'denied' }, /^STORE_DENIED/],
  [{ state: 'missing' }, /^STORE_NOT_FOUND/],
  [{ state: 'hang' }, /no progress for 1000 ms/],
  [{ hangRate: 1 }, /no progress for 1000 ms/],
  [{ errorRate: 1 }, /503/],
] as const)('%j fails the calls of one machine without effect', async (faults, expected) => {
  const { simulation, bucket, open } = setUp()
  for (const key of ['b', 'c']) bucket.write(url, key, new Uint8Array(1))
  bucket.setFaults(faults, 'a')
  for (const result of await simulation.runUntil(outcomesOfAll(open('a')))) expect(result).toMatch(expected)
  await simulation.run(60_000)
  expect([bucket.keys(url), bucket.counters.failures]).toEqual([['b', 'c'], 4])
  expect(await simulation.runUntil(outcomesOfAll(open('b')))).toEqual(['ok', 'ok', 'ok', 'ok'])
  bucket.heal()
  expect(await simulation.runUntil(outcomesOfAll(open('a')))).toEqual(['ok', 'ok', 'ok', 'ok'])
})

test.each([
  [{ lostReplyRate: 1 }, ['a']],
  [{ lateWriteRate: 1 }, []],
])('with %j a failed put takes effect', async (faults, keysAtFailure) => {
  const { simulation, bucket, open } = setUp()
  bucket.setFaults(faults)
  expect(await simulation.runUntil(outcome(open('a').put('a', utf8('x'))))).toMatch(/^STORE_UNAVAILABLE/)
  expect(bucket.keys(url)).toEqual(keysAtFailure)
  await simulation.run(60_000)
  expect(bucket.keys(url)).toEqual(['a'])
})

test('a cut fails a read and leaves a removal half done', async () => {
  const { simulation, bucket, open } = setUp()
  const keys = Array.from({ length: 40 }, (_, index) => `${index}`)
  for (const key of keys) bucket.write(url, key, new Uint8Array(1))
  bucket.setFaults({ cutRate: 1 })
  expect(await simulation.runUntil(outcome(open('a').get('0')))).toMatch(/reset/)
  expect(await simulation.runUntil(outcome(open('a').remove(keys)))).toMatch(/reset/)
  expect(bucket.keys(url).length).toBeGreaterThan(0)
  expect(bucket.keys(url).length).toBeLessThan(40)
})

test('a put outlives its machine, which gets no answer and sends nothing more', async () => {
  const { simulation, bucket, open } = setUp()
  const seen: string[] = []
  bucket.observers.push(({ kind, machine, key }) => seen.push(`${machine} ${kind} ${key}`))
  const store = open('a')
  void outcome(store.put('sent', utf8('x'))).then((result) => seen.push(result))
  simulation.node('a').crash()
  void outcome(store.put('unsent', utf8('x'))).then((result) => seen.push(result))
  await simulation.run(60_000)
  expect(seen).toEqual(['a put sent'])
  expect(await simulation.runUntil(readText(open('b'), 'sent'))).toBe('x')
  bucket.corrupt(url, 'sent')
  expect(await simulation.runUntil(open('b').get('sent'))).toEqual(new Uint8Array([0x78 ^ 0xff]))
  expect(bucket.counters).toMatchObject({ puts: 1, putBytes: 1, gets: 2, getBytes: 2 })
})

test('a run is a function of its seed', async () => {
  const run = async (seed: number) => {
    const { simulation, bucket, open } = setUp(seed)
    bucket.setFaults({ errorRate: 0.2, lateWriteRate: 0.2, cutRate: 0.2 })
    const results = await simulation.runUntil(
      Promise.all(['a', 'b'].map((name) => outcomesOfAll(open(name)))),
    )
    return [results, simulation.trace.hash]
  }
  expect(await run(1)).toEqual(await run(1))
  expect(await run(1)).not.toEqual(await run(2))
})
