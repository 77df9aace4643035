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

it('redelivers the record at a break if a commit from before a seek has ended meanwhile', async () => {
  await using scene = await startScene({ t: 1 })
  await scene.send(repeat('v', 10))
  const consumer = scene.member({ commit: 'manual' })
  await scene.world.run(async () => {
    let commits = null
    for await (const record of consumer) {
      if (commits !== null) {
        await commits
        break
      }
      if (record.offset < 9) continue
      commits = Promise.all([...repeat(1, 10), 9].map((offset) => consumer.commit(at(offset))))
      consumer.seek(record, 3)
    }
  })
  expect((await scene.world.run(consumer.records().next())).value.offset).toBe(3)
})

it.each(['auto', 'manual'])('in %s mode, commits a seek that follows a pending commit', async (commit) => {
  await using scene = await startScene({ t: 1 })
  await scene.send(repeat('v', 10))
  const consumer = scene.member({ commit, commitIntervalMs: 60_000 })
  await scene.world.run(async () => {
    for await (const record of consumer) {
      if (record.offset === 3) await consumer.commit()
      if (record.offset < 9) continue
      void consumer.commit()
      consumer.seek(record, 3)
      if (commit === 'manual') await consumer.commit()
      break
    }
    await consumer.close()
  })
  expect(await scene.committed()).toBe(3)
})
