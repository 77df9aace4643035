/** What a member commits after an offset reset, and after commits that could not be sent. */
import { expect, it } from 'vitest'
import { repeat, startScene } from './service-scene.ts'

const at = (offset, metadata?) => [{ topic: 't', partition: 0, offset, metadata }]

it.each(['auto', 'manual'])('in %s mode, commits the records that follow an offset reset', async (commit) => {
  await using scene = await startScene({ t: 1 })
  await scene.send(repeat('v', 20))
  await scene.world.run(scene.admin.deleteRecords([{ topic: 't', partition: 0, before: 10 }]))
  const consumer = scene.member({ commit, from: 0, onOutOfRange: 'beginning', commitIntervalMs: 60_000 })
  let last = -1
  void consumer.run(({ offset }) => void (last = offset))
  await scene.world.run(() => last === 19)
  if (commit === 'manual') await scene.world.run(consumer.commit())
  await scene.world.run(consumer.close())
  expect(await scene.committed()).toBe(20)
})

it('does not repeat a commit that could not be encoded', async () => {
  await using scene = await startScene({ t: 1 })
  const consumer = scene.member({ commit: 'manual' })
  await scene.world.run(consumer.ready())
  const refusal = { code: 'CLIENT_BAD_ARGUMENT' }
  await expect(scene.world.run(consumer.commit(at(5, {})))).rejects.toMatchObject(refusal)
  await scene.world.run(consumer.commit(at(5)))
  await expect(scene.world.run(consumer.commit(at(10, {})))).rejects.toMatchObject(refusal)
  await scene.world.run(scene.sleep(5_000))
  expect([consumer.isClosed, scene.events('client.commit_failed')]).toEqual([false, []])
})
