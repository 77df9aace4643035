/** The set that holds the marks of cancelled records, and its packed form. */
import { expect, it } from 'vitest'
import { Prng } from '../../src/env/sim/prng.ts'
import { OffsetRuns } from '../../src/queue-model/offset-runs.ts'
import { seedFromEnv } from '../support/seed.ts'

const ALL = { startOffset: 0, endOffset: Infinity }
const random = new Prng(seedFromEnv('offset runs'), 'runs')

it.each([0, 2 ** 45])('agrees with a model from offset %i on, also after packing', (base) => {
  const runs = new OffsetRuns()
  const model = Array(200).fill(false)
  for (let step = 0; step < 600; step++) {
    const start = random.below(180)
    const [end, isMember] = [start + random.below(random.pick([3, 20])), random.chance(0.5)]
    runs.set({ startOffset: base + start, endOffset: base + end }, isMember)
    model.fill(isMember, start, end)
    const copy = OffsetRuns.unpack(runs.pack())
    expect(model.map((_, at) => copy.has(base + at)).join()).toBe(model.join())
    expect([runs.count, runs.runCount, runs.packedBytes]).toEqual([
      model.filter(Boolean).length,
      model.filter((each, at) => each && !model[at - 1]).length,
      copy.packedBytes,
    ])
  }
})

it('keeps its stored format', () => {
  const runs = new OffsetRuns()
  runs.set({ startOffset: 2, endOffset: 12 }, true)
  expect([...runs.pack()]).toEqual([0x29, 0x18])
})

it('unpacks any bytes to ascending runs', () => {
  for (let count = 0; count < 200; count++) {
    const bytes = Uint8Array.from(
      { length: random.below(400) },
      () => random.below(256) | random.pick([0, 0x88, 0x88]),
    )
    const bounds = OffsetRuns.unpack(bytes).within(ALL).flatMap(Object.values)
    expect(bounds.every((bound, at) => Number.isSafeInteger(bound) && bound > (bounds[at - 1] ?? -1))).toBe(
      true,
    )
  }
})
