import { expect, it, vi } from 'vitest'
import { silentLogger } from '../../src/env/index.ts'
import { ReplicaFetchers } from '../../src/replication/replica-fetchers.ts'
import { ManualClock } from '../controller/support.ts'

it('S1: starts no fetcher for metadata that arrives after it was closed', () => {
  const clock = new ManualClock()
  const linkTo = vi.fn()
  const options = { nodeId: 1, brokerEpoch: () => 1, linkTo, catchUpBytesPerSecond: Infinity }
  const fetchers = new ReplicaFetchers({ clock, logger: silentLogger }, options)
  fetchers.close()
  fetchers.assign({}, 2)
  expect(linkTo).not.toHaveBeenCalled()
  expect(clock.timerCount).toBe(0)
})
