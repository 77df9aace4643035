/** A running member whose application calls `subscribe` again. */
import { describe, expect, it } from 'vitest'
import { startScene } from './service-scene.ts'

describe.each([
  { protocol: 'consumer' },
  { protocol: 'classic' },
  { protocol: 'classic', assignor: 'cooperative-sticky' },
])('a member with %o', (options) => {
  async function start() {
    const scene = await startScene({ t: 1, u: 1 })
    const consumer = scene.member({ ...options, from: 'end' })
    const seen = []
    void consumer.run(({ value }) => void seen.push(value))
    await scene.world.run(consumer.ready())
    await scene.world.run(scene.sleep(2_000))
    return { scene, consumer, seen, [Symbol.asyncDispose]: () => scene.world.close() }
  }

  it('is ready only when it reads the topic that replaces its old one', async () => {
    await using started = await start()
    const { scene, consumer, seen } = started
    consumer.subscribe(['u'])
    await scene.world.run(consumer.ready(), { limitMs: 5_000 })
    expect(consumer.assignment).toEqual([{ topic: 'u', partition: 0 }])
    await scene.send(['new'], 0, 'u')
    await scene.world.run(scene.sleep(1_000))
    expect(seen).toEqual(['new'])
  })

  it('is ready after a subscription that leaves its assignment unchanged', async () => {
    await using started = await start()
    const { scene, consumer } = started
    consumer.subscribe(['t'])
    await scene.world.run(consumer.ready(), { limitMs: 5_000 })
    expect(consumer.assignment).toEqual([{ topic: 't', partition: 0 }])
  })

  it('reads an added topic from its beginning if the topic is created later', async () => {
    await using started = await start()
    const { scene, consumer, seen } = started
    consumer.subscribe(['t', 'later'])
    await scene.world.run(scene.sleep(2_000))
    await scene.world.run(scene.admin.createTopics([{ name: 'later', partitions: 1 }]))
    await scene.send(['first'], 0, 'later')
    await scene.world.run(scene.sleep(15_000))
    expect(seen).toEqual(['first'])
  })
})
