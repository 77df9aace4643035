/** The stored progress of a queue's redrives. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { GroupCoordinator } from '../../../src/client/cluster/group-coordinator.ts'
import * as features from '../../../src/metadata/features.ts'
import { QueueWorld } from '../../sim/support/queue-world.ts'

it('names the remedy if a broker refuses the progress as too large', async () => {
  const world = await QueueWorld.start()
  // An earlier broker gives the group the limit of any other.
  const { request } = GroupCoordinator.prototype
  const spy = vi
    .spyOn(GroupCoordinator.prototype, 'request')
    .mockImplementation(function (api, body, options) {
      return request.call(this, api, (...args) => ({ ...body(...args), groupId: 'ordinary' }), options)
    })
  onTestFinished(() => spy.mockRestore())
  const offsets = [{ topic: 'q-dead-letters', partition: 0, offset: 0, metadata: 'x'.repeat(5000) }]
  const written = world.admin.alterGroupOffsets('q.millrace-redrive', offsets).catch((error) => error)
  expect(await world.run(written)).toMatchObject({
    code: 'OFFSET_METADATA_TOO_LARGE',
    message: expect.stringContaining('offset.metadata.max.bytes=32767'),
  })
})

describe('below feature level 8', () => {
  const TOO_LARGE = { code: 'OFFSET_METADATA_TOO_LARGE', message: expect.stringContaining('cluster upgrade') }
  const odd = (count, first = 0) =>
    Array.from({ length: count }, (_, index) => ({ partition: 0, offset: 2 * (first + index) + 1 }))

  async function start(settings = {}, more = {}) {
    const world = await QueueWorld.start({ level: 7, settings })
    await world.work()
    const letters = Array.from({ length: 2600 }, (_, offset) => {
      const origin = Object.entries({ group: 'q', topic: 'q', partition: 0, offset, ...more })
      const headers = origin.map(([name, value]) => [`__dlq.errors.${name}`, `${value}`])
      return { topic: 'q-dead-letters', partition: 0, value: 'job', headers }
    })
    await world.run(world.producer.sendAll(letters))
    const discard = (only) => world.run(world.admin.discardDeadLetters('q', { only }))
    const stored = async () =>
      (await world.run(world.admin.listGroupOffsets(['q.millrace-redrive'])))[0].offsets
    return { world, discard, stored }
  }

  it.each([{}, { 'offset.metadata.max.bytes': '32767' }])(
    'a discard stores no progress that 0.6.0 cannot continue, with %j',
    async (settings) => {
      const { world, discard, stored } = await start(settings)
      await expect(discard(odd(1200))).rejects.toMatchObject(TOO_LARGE)
      expect(await stored()).toEqual([])
      const halves = [odd(600), odd(600, 600)]
      await world.run(Promise.all(halves.map((only) => world.admin.discardDeadLetters('q', { only }))))
      expect((await stored())[0].metadata.length).toBeLessThanOrEqual(4096)
    },
  )

  it('the broker rejects long progress from any client', async () => {
    const { world } = await start()
    const offsets = [{ topic: 'q-dead-letters', partition: 0, offset: 0, metadata: 'x'.repeat(4097) }]
    await expect(
      world.run(world.admin.alterGroupOffsets('q.millrace-redrive', offsets)),
    ).rejects.toMatchObject(TOO_LARGE)
  })

  it('long progress that 0.7.0 has stored can shrink, and cannot grow', async () => {
    const { world, discard } = await start()
    const spy = vi.spyOn(features, 'isVersionFinalized').mockReturnValue(true)
    onTestFinished(() => spy.mockRestore())
    const metadata = `handled:${Array(1200).fill('1+1').join()}`
    const offsets = [{ topic: 'q-dead-letters', partition: 0, offset: 0, metadata }]
    await world.run(world.admin.alterGroupOffsets('q.millrace-redrive', offsets))
    spy.mockRestore()
    await expect(discard(odd(1, 1250))).rejects.toMatchObject(TOO_LARGE)
    expect(await world.run(world.admin.redriveDeadLetters('q', { limit: 1 }))).toBe(1)
    expect(await discard([{ partition: 0, offset: 100 }])).toBe(1)
  })

  it('a dead letter with a name is redriven', async () => {
    const { world } = await start({}, { name: 'invoice-1' })
    expect(await world.run(world.admin.redriveDeadLetters('q', { limit: 2 }))).toBe(2)
  })
})
