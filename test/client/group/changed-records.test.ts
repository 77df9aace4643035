/** A handler that overwrites fields of its record, and then throws. */
import { expect, it } from 'vitest'
import { startScene } from './service-scene.ts'

it('does not commit past the record that ended the run', async () => {
  await using scene = await startScene({ t: 1 })
  await scene.send(['a', 'b', 'c'])
  const consumer = scene.member()
  const running = consumer.run((record) => {
    if (record.offset++ === 1) throw new Error('refused')
  })
  await expect(scene.world.run(running)).rejects.toThrow('refused')
  expect([await scene.committed(), consumer.failedRecord.offset]).toEqual([1, 1])
})

it.each([{ offset: 2 }, { timestamp: NaN }, { topic: 'dead' }, { partition: 7 }])(
  'retries and dead-letters a record that is given %o',
  async (fields) => {
    await using scene = await startScene({ t: 1, dead: 1 })
    await scene.send(['a', 'b', 'c'])
    const seen = []
    const reported = []
    const handler = (record) => {
      seen.push(record.value)
      if (record.value !== 'b') return
      Object.assign(record, fields)
      throw new Error('refused')
    }
    const onError = (_, { topic, partition, offset }) => void reported.push(`${topic}-${partition} ${offset}`)
    const options = { deliveryLimit: 2, retryBackoffMs: 100, deadLetterTopic: 'dead', onError }
    scene
      .member()
      .run(handler, options)
      .catch((error) => seen.push(error.message))
    await scene.world.run(scene.sleep(5_000))
    expect(seen).toEqual(['a', 'b', 'b', 'c'])
    expect(reported).toEqual(['t-0 1', 't-0 1'])
    expect((await scene.read('dead')).map(({ value }) => value)).toEqual(['b'])
  },
)
