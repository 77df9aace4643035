import { expect, it } from 'vitest'
import { PRODUCER_ID_STEP } from '../../src/controller/recovered-image.ts'
import { isIssuedBefore, producerIdBase } from '../../src/metadata/producer-id-base.ts'
import { MIRRORED_PRODUCER_ID_MIN } from '../../src/records/restored-batches.ts'

const BASES = Array.from({ length: 200 }, (_, index) =>
  producerIdBase({ mirrors: new Map([['topic', { clusterIds: ['source'] }]]) }, `cluster-${index}`),
)

it('keeps similar cluster IDs far apart, above Kafka’s IDs and below those of mirrored transactions', () => {
  const sorted = [0, ...BASES, MIRRORED_PRODUCER_ID_MIN].sort((a, b) => a - b)
  expect(sorted.at(-1)).toBe(MIRRORED_PRODUCER_ID_MIN)
  expect(Math.min(...sorted.slice(1).map((base, index) => base - sorted[index]))).toBeGreaterThan(1_000_000)
  expect(producerIdBase({ mirrors: new Map() }, 'cluster-0')).toBe(0)
})

it('still tells the IDs from before a recovery from later ones', () => {
  for (const base of [0, ...BASES]) {
    expect(isIssuedBefore(base + 100_000_000, PRODUCER_ID_STEP)).toBe(true)
    expect(isIssuedBefore(base + PRODUCER_ID_STEP, PRODUCER_ID_STEP)).toBe(false)
  }
})
