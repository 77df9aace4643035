/** The text in which a commit names finished records. `SEED` chooses the inputs. */
import { expect, it } from 'vitest'
import { ZERO_UUID } from '../../src/bytes/uuid.ts'
import { decodeFinished, encodeFinished, hasFinished } from '../../src/client/finished-records.ts'
import {
  applicationMetadata,
  baselineMetadata,
  findBaseline,
  finishedMetadata,
  finishedTextOf,
} from '../../src/records/offset-metadata.ts'
import { Prng } from '../../src/env/sim/prng.ts'

const SEED = process.env.SEED ?? '1'
const PLACE = { topicId: 'AAAAAAAAAAAAAAAAAAAB-w', partition: 3 }

function generate(random, count, gapMax, epochCount) {
  const offset = random.pick([0, 77, 2 ** 52])
  const offsets = [offset]
  while (offsets.length < count) offsets.push(offsets.at(-1) + 1 + random.below(gapMax))
  const chance = random.pick([0.001, 0.05, 0.5, 0.99])
  const unfinished = new Set(
    offsets.filter((_, index) => index === 0 || (index < count - 1 && random.chance(chance))),
  )
  const epochs = Array.from({ length: epochCount }, (_, index) => ({
    epoch: 2 ** 30 + index,
    offset: offsets[Math.floor((index * count) / epochCount)],
  }))
  return { offset, offsets, finished: { endOffset: offsets.at(-1) + 1, unfinished, epochs } }
}

it.each([
  ['all of a full look-ahead', 10_000, 1, 16, true],
  ['all of one with a marker after each record', 10_000, 2, 1, true],
  ['a prefix of a compacted one', 10_000, 100_000, 1, false],
  ['a prefix of one with many leaders', 1_000, 1, 100, false],
])(
  `keeps %s, within the default limit of brokers: SEED=${SEED}`,
  (name, count, gapMax, epochCount, isWhole) => {
    const random = new Prng(SEED, name)
    for (let round = 0; round < 12; round++) {
      const { offset, offsets, finished } = generate(random, count, gapMax, epochCount)
      const metadata =
        baselineMetadata(999_999_999) + finishedMetadata(encodeFinished(PLACE, offset, finished))
      expect([metadata.length <= 4_096, findBaseline(metadata), applicationMetadata(metadata)]).toEqual([
        true,
        999_999_999,
        '',
      ])
      const read = decodeFinished(PLACE, offset, finishedTextOf(metadata))
      expect(read.endOffset).toBeGreaterThan(isWhole ? offsets.at(-1) : offset)
      const isWrong = (one) =>
        hasFinished(read, one, finished.epochs) !==
        (one < read.endOffset ? !finished.unfinished.has(one) : null)
      expect(offsets.find(isWrong)).toBeUndefined()
    }
  },
)

it(`trusts no text of another place, and skips no more if the text is cut: SEED=${SEED}`, () => {
  const { offset, offsets, finished } = generate(new Prng(SEED, 'cut'), 300, 3, 2)
  const text = encodeFinished(PLACE, offset, finished)
  expect([
    decodeFinished({ ...PLACE, partition: 4 }, offset, text),
    decodeFinished({ ...PLACE, topicId: 'AAAAAAAAAAAAAAAAAAABAw' }, offset, text),
    decodeFinished(PLACE, offset + 1, text),
  ]).toEqual([null, null, null])
  for (let length = 0; length < text.length; length++) {
    const read = decodeFinished(PLACE, offset, text.slice(0, length))
    const skipped = read === null ? [] : offsets.filter((one) => hasFinished(read, one, finished.epochs))
    expect(skipped.filter((one) => finished.unfinished.has(one))).toEqual([])
  }
})

it('writes nothing without topic IDs or leader epochs', () => {
  const finished = { endOffset: 2, unfinished: new Set([0]), epochs: [{ epoch: 0, offset: 0 }] }
  expect(encodeFinished(PLACE, 0, finished)).toBe(`${PLACE.topicId},3,0,B,0@0/,2`)
  expect(encodeFinished({ ...PLACE, topicId: ZERO_UUID }, 0, finished)).toBe('')
  expect(encodeFinished(PLACE, 0, { ...finished, epochs: [{ epoch: -1, offset: 0 }] })).toBe('')
})
