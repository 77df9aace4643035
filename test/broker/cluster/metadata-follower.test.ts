import { describe, expect, it } from 'vitest'
import { MetadataFollower } from '../../../src/broker/cluster/metadata-follower.ts'
import { EMPTY_IMAGE } from '../../../src/metadata/cluster-image.ts'
import { compareImages } from '../../../src/metadata/image-delta.ts'

const deltaTo = (endOffset: number) => compareImages(EMPTY_IMAGE, { ...EMPTY_IMAGE, endOffset })

/** A follower for which the changes that end at `slowOffsets` have disk work, which ends when the test says so. */
function open(...slowOffsets: number[]) {
  const applied: number[] = []
  const finish: (() => void)[] = []
  const follower = new MetadataFollower({
    apply: ({ after }) => {
      applied.push(after.endOffset)
      return slowOffsets.includes(after.endOffset)
        ? () => new Promise((resolve) => finish.push(resolve))
        : null
    },
  })
  return { follower, applied, finish }
}

const settled = async (promise: Promise<unknown>): Promise<boolean> => {
  let isSettled = false
  void promise.then(() => (isSettled = true))
  for (let turn = 0; turn < 20; turn++) await Promise.resolve()
  return isSettled
}

describe('MetadataFollower', () => {
  it('applies later changes while the disk work of an earlier one runs', async () => {
    const { follower, applied } = open(5)
    const first = follower.follow(deltaTo(5))
    await follower.follow(deltaTo(9))
    expect(applied).toEqual([5, 9])
    expect(follower.image.endOffset).toBe(9)
    expect(await settled(follower.until((image) => image.endOffset === 9))).toBe(true)
    expect(await settled(first)).toBe(false)
  })

  it('counts a change as in effect only after its disk work and that of earlier changes', async () => {
    const { follower, finish } = open(5, 9)
    for (const offset of [3, 5, 7, 9]) void follower.follow(deltaTo(offset))
    const waits = [3, 5, 7, 9].map((offset) => follower.inEffect(offset))
    expect(await Promise.all(waits.map(settled))).toEqual([true, false, false, false])
    finish[0]()
    expect(await Promise.all(waits.map(settled))).toEqual([true, true, true, false])
    finish[1]()
    await waits[3]
    expect(follower.endOffset).toBe(9)
  })

  it('runs a task between the disk work of earlier and later changes', async () => {
    const { follower, finish } = open(5, 9)
    await settled(follower.follow(deltaTo(5)))
    const startedCounts: number[] = []
    const between = follower.between(() => Promise.resolve(void startedCounts.push(finish.length)))
    void follower.follow(deltaTo(9))
    expect(await settled(between)).toBe(false)
    finish[0]()
    await between
    expect(startedCounts).toEqual([1])
  })
})
