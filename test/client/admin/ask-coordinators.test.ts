/** When a listing may do without a broker that has not responded. Whole clusters: test/sim/scenarios/services/groups/unreachable-broker.test.ts. */
import { expect, it } from 'vitest'
import { askCoordinators } from '../../../src/client/admin/ask-coordinators.ts'
import { ClientError } from '../../../src/client/client-error.ts'

const UNREACHABLE = new ClientError('CLIENT_CANNOT_CONNECT', 'Cannot connect', { retriable: true })
const OLD = { coordinatorIds: null, listedPartitions: [] }
const view = (coordinatorIds, ...listedPartitions) => ({ coordinatorIds, listedPartitions })

it.each([
  ['it leads nothing', [view([1, 2], 0), view([1, 2], 1), UNREACHABLE], []],
  [
    'one broker names it as a leader that another has not heard of',
    [view([1, 2], 0), view([3, 2], 1), UNREACHABLE],
    [3],
  ],
  ['only a minority responds', [view([1, 1], 0, 1), UNREACHABLE, UNREACHABLE], [2, 3]],
  ['a partition has no leader', [view([1, -1], 0), view([1, -1]), UNREACHABLE], [3]],
  ['the others are older', [OLD, OLD, UNREACHABLE], [3]],
  ['it is older, and responds', [view([1, 3], 0), view([1, 3]), OLD], []],
])('CP1: a listing and broker 3: %s', async (_name, outcomes, failedIds) => {
  const cluster = { nodes: new Map([[1], [2], [3]]), ports: { clock: { after: () => () => undefined } } }
  const { failures } = await askCoordinators(cluster, 'Cannot list', async (id) => {
    if (outcomes[id - 1] === UNREACHABLE) throw UNREACHABLE
    return outcomes[id - 1]
  })
  expect(failures.map(({ item }) => item)).toEqual(failedIds.map((id) => `broker ${id}`))
})
