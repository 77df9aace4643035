import { describe, expect, it } from 'vitest'
import { Simulation } from '../../src/env/sim/simulation.ts'
import { LeadershipCheck } from '../../src/replication/leadership-check.ts'
import { ReplicaSession } from '../../src/replication/replica-session.ts'

describe('a leadership check', () => {
  it('G9: is not confirmed by a fetch that was sent before it and arrives later', () => {
    const { clock } = new Simulation({ seed: 'leadership check' }).env('leader')
    const session = new ReplicaSession({ clock, findPartition: () => 'UNKNOWN_TOPIC_ID' }, { brokerId: 2 })
    const connection = { isEnding: false, watchEnd() {}, unwatchEnd() {} }
    const request = { topics: [], forgottenTopicsData: [], maxBytes: 1000, maxWaitMs: 500 }
    const confirmed = []
    session.probe({ checkConfirmed: (check) => confirmed.push(check) }, 7)

    // Both waited in the socket. The follower sent the second without a response to the first.
    void session.serve({ ...request, inFlightCount: 0 }, connection)
    void session.serve({ ...request, inFlightCount: 1 }, connection)
    expect(confirmed).toEqual([])

    void session.serve({ ...request, inFlightCount: 1 }, connection)
    expect(confirmed).toEqual([7])
  })

  it('needs every follower, and a confirmation covers earlier checks', () => {
    const checks = new LeadershipCheck()
    const [first, second] = [checks.start(), checks.start()]
    checks.confirm(2, second)
    expect(checks.confirmedBy([1, 2, 3], 1)).toBeLessThan(first)
    checks.confirm(3, first)
    expect(checks.confirmedBy([1, 2, 3], 1)).toBe(first)
    expect(checks.confirmedBy([1, 2], 1)).toBe(second)
  })
})
