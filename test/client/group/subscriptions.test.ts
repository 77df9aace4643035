/** Members that subscribe by pattern, while the coordinator evaluates the pattern and while topics are deleted. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { PatternResolver } from '../../../src/services/groups/state/consumer/pattern-resolver.ts'
import { startScene } from './service-scene.ts'

/** Makes the coordinator take 2 s to evaluate a pattern. On virtual time, it would take none. */
function delayPatterns(scene) {
  const spy = vi.spyOn(PatternResolver.prototype, 'find').mockReturnValue(null)
  void scene.sleep(2_000).then(() => spy.mockRestore())
  onTestFinished(() => spy.mockRestore())
}

describe('ready() of a member with a pattern', () => {
  it.each([
    ['a RegExp', /orders|invoices|refunds/],
    ['a name and a RegExp', ['t', /orders|invoices|refunds/]],
    ['syntax that only RE2 has', { pattern: '.*(orders|invoices|refunds)[[:alpha:]]*' }],
  ])('waits for the matching topics of %s', async (_, topics) => {
    await using scene = await startScene({ t: 1, orders: 2 })
    delayPatterns(scene)
    const consumer = scene.member({ topics, from: 'end' })
    const seen = []
    void consumer.run(({ value }) => void seen.push(value))
    await scene.world.run(consumer.ready())
    expect(consumer.assignment.filter(({ topic }) => topic === 'orders')).toHaveLength(2)
    await scene.send(['after ready'], 1, 'orders')
    await scene.world.run(() => seen.length > 0, { limitMs: 20_000 })
  })

  it('waits again after a change of the subscription', async () => {
    await using scene = await startScene({ t: 1, orders: 2 })
    const consumer = scene.member({ from: 'end' })
    await scene.world.run(consumer.ready())
    delayPatterns(scene)
    consumer.subscribe(['t', /orders/])
    await scene.world.run(consumer.ready(), { limitMs: 10_000 })
    expect(consumer.assignment).toHaveLength(3)
  })

  it.each([
    ['no topic matches', /^none/],
    ['another member has the only partition', /^t$/],
  ])('does not wait if %s', async (_, topics) => {
    await using scene = await startScene({ t: 1 })
    await scene.world.run(scene.member().ready())
    const consumer = scene.member({ topics }, scene.world.client('b'))
    await scene.world.run(consumer.ready(), { limitMs: 2_000 })
    expect(consumer.assignment).toEqual([])
  })
})

describe.each([
  { protocol: 'consumer' },
  { protocol: 'classic' },
  { protocol: 'classic', assignor: 'cooperative-sticky' },
])('a member with %o', (options) => {
  async function start() {
    const scene = await startScene({ 'tenant-a': 2, 'tenant-b': 2 })
    const consumer = scene.member({ ...options, topics: /^tenant-/ })
    const seen = []
    const failures = []
    consumer.run(({ value }) => void seen.push(value)).catch((error) => failures.push(error))
    await scene.send(['old'], 0, 'tenant-b')
    await scene.world.run(() => seen.length === 1)
    return { scene, consumer, seen, failures, [Symbol.asyncDispose]: () => scene.world.close() }
  }

  it('gives up a deleted topic, and continues with the others', async () => {
    await using started = await start()
    const { scene, consumer, seen, failures } = started
    await scene.world.run(scene.admin.deleteTopics(['tenant-b']))
    await scene.world.run(scene.sleep(15_000))
    expect(consumer.assignment.map(({ topic }) => topic)).toEqual(['tenant-a', 'tenant-a'])
    await scene.send(['new'], 0, 'tenant-a')
    await scene.world.run(scene.sleep(1_000))
    expect({ seen, failures }).toEqual({ seen: ['old', 'new'], failures: [] })
  })

  it('continues while a slow member delays the rebalance after a deletion', async () => {
    await using started = await start()
    const { scene, consumer, failures } = started
    const onRevoked = () => scene.sleep(40_000)
    const slow = scene.member({ ...options, topics: /^tenant-/, onRevoked }, scene.world.client('b'))
    void slow.run(() => undefined)
    await scene.world.run(() => slow.assignment.length === 2 && consumer.assignment.length === 2)
    await scene.world.run(scene.admin.deleteTopics(['tenant-b']))
    await scene.world.run(scene.sleep(120_000))
    expect(failures).toEqual([])
    expect([...consumer.assignment, ...slow.assignment].map(({ topic }) => topic)).toEqual([
      'tenant-a',
      'tenant-a',
    ])
  })
})

describe.each([
  { protocol: 'consumer' },
  { protocol: 'classic' },
  { protocol: 'classic', assignor: 'cooperative-sticky' },
])('a member with %o that subscribes again', (options) => {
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
