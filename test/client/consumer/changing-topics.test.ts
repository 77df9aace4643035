/** Readers without a group whose topic keeps growing, or is deleted. */
import { expect, it } from 'vitest'
import { repeat, startScene } from '../group/service-scene.ts'

it('ends an untilEnd loop that is slower than the producer', async () => {
  await using scene = await startScene({ t: 1 })
  await scene.send(repeat('v', 20))
  const consumer = scene.world.client('a').consumer({ topics: ['t'], from: 'beginning', untilEnd: true })
  const producer = scene.driver.producer()
  const offsets = []
  await scene.world.run(async () => {
    for await (const { offset } of consumer) {
      if (offsets.push(offset) === 200) break
      await producer.send({ topic: 't', value: 'v' })
      await scene.sleep(50)
    }
  })
  expect(offsets).toEqual(offsets.map((_, index) => index))
  expect(offsets.length).toBeGreaterThanOrEqual(20)
  expect(offsets.length).toBeLessThan(50)
})

it('fails a table whose topic is deleted', async () => {
  await using scene = await startScene({ t: 1 })
  await scene.world.run(scene.driver.producer().send({ topic: 't', key: 'k', value: 'v' }))
  const table = scene.world.client('a').table({ topic: 't' })
  await scene.world.run(table.ready())
  await scene.world.run(scene.admin.deleteTopics(['t']))
  await scene.world.run(scene.sleep(20_000))
  expect(() => table.get('k')).toThrow(expect.objectContaining({ code: 'UNKNOWN_TOPIC_ID' }))
})

it('notices a topic that is recreated right after the consumer has started at its end', async () => {
  await using scene = await startScene({ t: 1 })
  await scene.send(repeat('old', 10))
  const consumer = scene.world.client('a').consumer({ topics: ['t'], onOutOfRange: 'beginning' })
  await scene.world.run(consumer.ready())
  const first = consumer.records().next()
  await scene.world.run(scene.sleep(200))
  await scene.world.run(scene.admin.deleteTopics(['t']))
  await scene.world.run(scene.admin.createTopics([{ name: 't', partitions: 1 }]))
  await scene.send(repeat('new', 15))
  expect((await scene.world.run(first)).value.offset).toBe(0)
})

it.each([
  ['after', 0],
  ['before', 10],
])('handles a topic that is recreated %s a paused partition is assigned', async (when, expected) => {
  await using scene = await startScene({ t: 1 })
  const client = scene.world.client('a')
  await scene.world.run(client.producer().sendAll(repeat({ topic: 't', value: 'old' }, 10)))
  const recreate = async () => {
    await scene.world.run(scene.admin.deleteTopics(['t']))
    await scene.world.run(scene.admin.createTopics([{ name: 't', partitions: 1 }]))
    await scene.send(repeat('new', 15))
  }
  if (when === 'before') await recreate()
  const consumer = client.consumer({ onOutOfRange: 'beginning' })
  consumer.assign([{ topic: 't', partition: 0, from: 10 }])
  consumer.pause()
  const first = consumer.records().next()
  await scene.world.run(scene.sleep(500))
  if (when === 'after') await recreate()
  consumer.resume()
  expect((await scene.world.run(first)).value.offset).toBe(expected)
})

it('notices a topic that is recreated while the first fetch fails', async () => {
  await using scene = await startScene({ other: 1 }, { brokers: 3 })
  const topic = { name: 't', replicationFactor: 1, configs: { 'min.insync.replicas': '1' } }
  await scene.world.run(scene.admin.createTopics([{ ...topic, partitions: 3 }]))
  const partitions = [0, 1, 2]
  for (const partition of partitions) await scene.send(repeat('old', 10), partition)
  scene.world.broker(1).kill()
  const consumer = scene.world.client('a').consumer({ onOutOfRange: 'beginning' })
  consumer.assign(partitions.map((partition) => ({ topic: 't', partition, from: 10 })))
  await scene.world.run(scene.sleep(5_000))
  await scene.world.run(scene.admin.deleteTopics(['t']))
  await scene.world.run(scene.sleep(100))
  await scene.world.run(scene.admin.createTopics([{ ...topic, partitions: 3, replicationFactor: 2 }]))
  for (const partition of partitions) await scene.send(repeat('new', 15), partition)
  const seen = []
  const reading = (async () => {
    for await (const { offset } of consumer) seen.push(offset)
  })()
  await scene.world.run(() => seen.filter((offset) => offset === 14).length === 3)
  await scene.world.run(Promise.all([consumer.close(), reading]))
  expect(seen).toHaveLength(45)
})
