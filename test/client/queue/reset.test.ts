import { expect, it } from 'vitest'
import { text } from '../../../src/index.ts'
import { startScene } from '../group/service-scene.ts'

it("applies from: 'beginning' again after its broker was reset with the same cluster ID", async () => {
  await using scene = await startScene({ t: 1 })
  const { world } = scene
  const handled = []
  const worker = world.client('a').queue({ group: 'q', topics: ['t'], from: 'beginning', value: text })
  void worker.run(({ value }) => void handled.push(value))
  await world.run(worker.ready())
  world.partition(['a'], ['b1'])
  world.broker(1).kill()
  world.broker(1).wipeDisk()
  await world.run(world.broker(1).restart())
  await world.run(world.client('b').producer().send({ topic: 't', value: 'job' }))
  world.heal()
  await world.run(scene.sleep(60_000))
  expect(handled).toEqual(['job'])
})
