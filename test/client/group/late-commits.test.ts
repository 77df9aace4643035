/** Commits of a handler that has outlived its partition's assignment, and rewinds on purpose. */
import { expect, it } from 'vitest'
import { repeat, startScene } from './service-scene.ts'

const at = (offset) => [{ topic: 't', partition: 0, offset }]

/** The first call of the handler hangs until `release`, and then calls `late`. All 20 records are committed meanwhile. */
async function passHungHandler(scene, commit, late) {
  await scene.send(repeat('v', 20))
  const consumer = scene.member({ commit, handlerTimeoutMs: 3_000, commitIntervalMs: 60_000 })
  let resume
  let ended
  let last = -1
  const handler = async ({ offset }) => {
    if (resume === undefined) {
      await new Promise((resolve) => (resume = resolve))
      await (ended = late(consumer))
    } else {
      await consumer.commit(at(offset + 1))
      last = offset
    }
  }
  void consumer.run(handler, { retryBackoffMs: 100, onError: () => undefined })
  await scene.world.run(() => last === 19, { limitMs: 60_000 })
  const release = async () => {
    resume()
    await scene.world.run(() => ended !== undefined)
    await scene.world.run(ended)
  }
  return { consumer, release }
}

it.each([
  ['manual', 'the offset after its record', 1],
  ['manual', 'another offset', 0],
  ['auto', 'the offset after its record', 1],
])(
  'in %s mode, an abandoned handler that commits %s does not move the group back',
  async (commit, _, offset) => {
    await using scene = await startScene({ t: 1 })
    const { release } = await passHungHandler(scene, commit, (consumer) => consumer.commit(at(offset)))
    await release()
    expect(await scene.committed()).toBe(20)
    expect(scene.events('client.late_commit').map(({ fields }) => fields.offset)).toEqual([offset])
  },
)

it('recognizes an abandoned handler that commits from a callback', async () => {
  await using scene = await startScene({ t: 1 })
  const late = (consumer) =>
    new Promise((resolve) => queueMicrotask(() => consumer.commit(at(1)).then(resolve)))
  await (await passHungHandler(scene, 'manual', late)).release()
  expect(await scene.committed()).toBe(20)
})

it.each([
  ['manual', 1],
  ['manual', 0],
  ['auto', 5],
])('in %s mode, rewinds to %i on purpose while an abandoned handler runs', async (commit, offset) => {
  await using scene = await startScene({ t: 1 })
  const { consumer } = await passHungHandler(scene, commit, async () => undefined)
  await scene.world.run(consumer.commit(at(offset)))
  expect(await scene.committed()).toBe(offset)
  expect(scene.events('client.late_commit')).toEqual([])
})

it('rewinds to the offset after the record of an abandoned handler with a seek, or once it has ended', async () => {
  await using scene = await startScene({ t: 1 })
  const { consumer, release } = await passHungHandler(scene, 'auto', async () => undefined)
  consumer.pause()
  consumer.seek(at(1)[0], 1)
  await scene.world.run(consumer.commit(at(1)))
  expect(await scene.committed()).toBe(1)
  await scene.world.run(consumer.commit(at(20)))
  await release()
  await scene.world.run(scene.sleep(10))
  await scene.world.run(consumer.commit(at(1)))
  expect(await scene.committed()).toBe(1)
})

it('lets a handler that has its partition rewind the group', async () => {
  await using scene = await startScene({ t: 1 })
  await scene.send(repeat('v', 3))
  const consumer = scene.member({ commit: 'manual' })
  let last = -1
  const handler = async ({ offset }) => {
    await consumer.commit(at(offset === 2 ? 0 : offset + 1))
    last = offset
  }
  void consumer.run(handler, { retryBackoffMs: 100 })
  await scene.world.run(() => last === 2)
  const [{ offset }] = await scene.world.run(consumer.committed())
  expect(offset).toBe(0)
})

it('does not let a slow handler move the group behind what another member has committed meanwhile', async () => {
  await using scene = await startScene({ t: 1 })
  const { world } = scene
  await scene.send(repeat('v', 20))
  const slow = scene.member({ commit: 'manual' })
  let resume
  let ended
  void slow.run(async ({ offset }) => {
    await new Promise((resolve) => (resume = resolve))
    await (ended = slow.commit(at(offset + 1)))
  })
  await world.run(() => resume !== undefined)
  world.partition(['a'], ['b1'])
  const other = scene.member({}, world.client('b'))
  let last = -1
  void other.run(({ offset }) => void (last = offset))
  await world.run(() => last === 19, { limitMs: 120_000 })
  await world.run(other.close())
  world.heal()
  await world.run(scene.sleep(20_000))
  expect(slow.assignment).toHaveLength(1)
  resume()
  await world.run(() => ended !== undefined)
  await world.run(ended)
  expect(await scene.committed()).toBe(20)
})
