import { expect, it } from 'vitest'
import { compareThirds } from './usage.ts'

const steady = (minute) => ({
  heapMiB: 20 + Math.min(minute, 20),
  buffersMiB: 10 + (minute % 3),
  residentMiB: 200,
  descriptors: 150 + (minute % 7),
  diskMiB: 100 + 4 * (minute % 15),
})
const findGrowing = (sample) =>
  compareThirds(Array.from({ length: 120 }, (_, minute) => sample(minute)))
    .filter(({ isLevel }) => !isLevel)
    .map(({ measure }) => measure)

it('accepts a warm-up and cycles', () => expect(findGrowing(steady)).toEqual([]))

it.each([
  ['heapMiB', 0.1],
  ['buffersMiB', 0.2],
  ['residentMiB', 1],
  ['descriptors', 0.5],
  ['diskMiB', 1],
])('finds that %s grows by %d a minute', (measure, rate) => {
  const leaking = (minute) => ({ ...steady(minute), [measure]: steady(minute)[measure] + rate * minute })
  expect(findGrowing(leaking)).toEqual([measure])
})
