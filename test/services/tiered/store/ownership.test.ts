import { expect, it } from 'vitest'
import { standingOf } from '../../../../src/services/tiered/store/ownership.ts'

const owner = { ownerId: 'cluster', generation: 2, chosenGeneration: 0, hasConflict: false }
const runs = [
  { id: 'first', firstTick: 1 },
  { id: 'second', firstTick: 5 },
]
const claim = { ownerId: 'cluster', generation: 2, runs, tick: 7 }

it.each([
  ['its newest tick', 2, 'second', 7, 'owner'],
  ['the last tick of an earlier run', 2, 'first', 4, 'owner'],
  ['an earlier generation', 1, 'unknown', 9, 'owner'],
  ['a tick that it has not reached', 2, 'second', 8, 'behind'],
  ['a tick after the end of an earlier run', 2, 'first', 5, 'behind'],
  ['a run that it does not know', 2, 'unknown', 6, 'behind'],
])(
  'O8: a heartbeat from %s decides whether a cluster owns its bucket',
  (_, generation, runId, tick, standing) => {
    const heartbeat = { place: { generation, runId, tick } }
    expect(standingOf({ owner, heartbeat }, claim), 'O8').toBe(standing)
  },
)
