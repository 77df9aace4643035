/** The parts that hold packed retries, when the coordinator's log rejects or loses one. */
import { expect, it } from 'vitest'
import { silentLogger } from '../../../../../src/env/index.ts'
import { NO_MARKS } from '../../../../../src/queue-model/record-ranges.ts'
import { packRetries } from '../../../../support/pack-retries.ts'
import { TestShard } from '../test-shard.ts'
import { idOf } from '../topics-image.ts'

function start() {
  const world = new TestShard({ q: 1 })
  const warnings = []
  world.logger = { ...silentLogger, warn: (_, fields) => warnings.push(fields) }
  const store = (count) => {
    const retries = packRetries(count, 1000)
    const delivery = {
      nextOffset: count,
      deadLetteredCount: 0,
      ranges: [],
      spans: [],
      marks: NO_MARKS,
      retries,
    }
    const topics = [{ topicName: 'q', partitions: [{ partitionIndex: 0, startOffset: 0, delivery }] }]
    return world.settle(world.shard.shareStates.alter({ groupId: 'g', topics }))
  }
  const delayedCount = () => world.shard.shareGroups.get('g').stateOf(idOf('q'), 0).countDelayed(0)
  return { world, warnings, store, delayedCount }
}

it('Q13: a rejected part fails the request and keeps the previous state, although its snapshot would fit', async () => {
  const { world, store, delayedCount } = start()
  await store(100)
  const { batchBytesMax, batchSizes } = world
  world.batchBytesMax = 2000
  await expect(store(5000)).rejects.toMatchObject({ code: 'COORDINATOR_FAILED' })
  expect([world.batchSizes, delayedCount()], 'Q13').toEqual([batchSizes, 100])
  world.batchBytesMax = batchBytesMax
  await store(5000)
  world.failOver()
  expect(delayedCount()).toBe(5000)
})

it('warns at a load if the last snapshot lacks its parts, but not if only a replaced snapshot does', async () => {
  const { world, warnings, store } = start()
  await store(100)
  world.failOver()
  expect(warnings).toEqual([])
  world.compact(({ kind }) => kind === 'ShareRetries')
  world.failOver()
  expect(warnings.splice(0)).toEqual([
    {
      event: 'share.retries_damaged',
      groupId: 'g',
      topic: 'q',
      partition: 0,
      startOffset: 0,
      endOffset: 100,
    },
  ])
  await store(200)
  world.failOver()
  expect(warnings).toEqual([])
})
