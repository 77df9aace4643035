/** A new replica of a tiered topic starts at its leader's first local offset, and must never be there without the producer state. */
import { expect, it } from 'vitest'
import { encodeProducerSnapshot } from '../../../src/log/state/producer-snapshot.ts'
import { LogFixture } from '../fixture.ts'
import { makeBatch, TOPIC_ID } from '../support.ts'

const OFFSET = 100
const PRODUCER_ID = 7

async function setUp() {
  const leader = await new LogFixture().open()
  await leader.append(makeBatch({ producerId: PRODUCER_ID, producerEpoch: 0, baseSequence: 0 }))
  const identity = { topicId: TOPIC_ID, partition: 0, offset: OFFSET }
  const snapshot = encodeProducerSnapshot(leader.log.producers(), identity)
  const follower = await new LogFixture({ segmentBytes: 1 }).open()
  await follower.append(makeBatch(), makeBatch())
  return { follower, restart: () => follower.log.truncateFullyAndStartAt(OFFSET, { snapshot }) }
}

const producerIds = ({ log }: LogFixture) =>
  [...log.producers().entries()].map(({ producerId }) => producerId)

it.each(['lost', 'kept'] as const)(
  'TX-5: a power cut at any step, with unsynced changes %s, leaves the old log or the new one with its producers',
  async (loss) => {
    const ends = new Set<number>()
    for (let step = 1, isDone = false; !isDone; step++) {
      const { follower, restart } = await setUp()
      const { node } = follower
      const cutAt = node.disk.operationCount + step
      const cut = () => node.powerCut({ data: loss, names: loss })
      node.disk.onOperation = (number) => void (number === cutAt && cut())
      void restart().then(() => (isDone = true))
      await follower.simulation.run(follower.simulation.nowMs + 1000)
      node.disk.onOperation = () => undefined
      if (node.isUp) cut()
      node.restart()
      await follower.open()
      const { logEndOffset } = follower.log
      ends.add(logEndOffset)
      expect(producerIds(follower), `step ${step}`).toEqual(logEndOffset === OFFSET ? [PRODUCER_ID] : [])
    }
    expect([...ends]).toEqual([2, OFFSET])
  },
)

it('TX-5: waits for space for the snapshot', async () => {
  const { follower, restart } = await setUp()
  const { disk } = follower.node
  let rejectedCount = 0
  disk.onOperation = (_number, kind, path) => {
    const isFull = kind === 'append' && path.includes(`${OFFSET}.snapshot`) && rejectedCount++ < 2
    disk.freeBytes = isFull ? 0 : 2 ** 30
  }
  await follower.run(restart())
  expect(producerIds(follower)).toEqual([PRODUCER_ID])
  expect(rejectedCount).toBe(3)
})
