/** What classic members get from a coordinator that is loading. test/compat/outages has aiokafka, which ends at the true error. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { GroupCoordination } from '../../../src/services/groups/group-coordination.ts'
import { nameOf, SimBroker } from '../../broker/support/sim-broker.ts'

const LOADING = 'COORDINATOR_LOAD_IN_PROGRESS'

it.each([
  ['aiokafka', 'Heartbeat', 'NONE'],
  ['aiokafka', 'SyncGroup', 'REBALANCE_IN_PROGRESS'],
  ['aiokafka', 'LeaveGroup', LOADING],
  ['millrace', 'Heartbeat', LOADING],
  ['millrace', 'SyncGroup', LOADING],
])('responds to %s on %s with %s', async (clientSoftwareName, api, expected) => {
  const host = await SimBroker.start()
  const findShard = vi.spyOn(GroupCoordination.prototype, 'findShard').mockReturnValue(LOADING)
  onTestFinished(() => findShard.mockRestore())
  await host.call('ApiVersions', 3, { clientSoftwareName, clientSoftwareVersion: '1' })

  const { errorCode } = await host.call(api, 2, {
    groupId: 'g',
    generationId: 1,
    memberId: 'm',
    assignments: [],
  })

  expect(nameOf(errorCode)).toBe(expected)
})
