/** The stored progress of a queue's redrives. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { GroupCoordinator } from '../../../src/client/cluster/group-coordinator.ts'
import { QueueWorld } from '../../sim/support/queue-world.ts'

it('names the remedy if a broker refuses the progress as too large', async () => {
  const world = await QueueWorld.start()
  // Kafka gives the group the limit of any other.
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
