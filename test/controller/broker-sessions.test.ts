import { expect, it } from 'vitest'
import { BrokerSessions } from '../../src/controller/broker-sessions.ts'

it('counts a registration as contact for ten session timeouts, or until the first heartbeat', () => {
  let nowMs = 0
  const sessions = new BrokerSessions({ monotonicMs: () => nowMs }, 1, 1000)
  const inContactAt = (ms) => {
    nowMs = ms
    return [2, 3, 4, 5].filter((id) => sessions.isInContact(id))
  }
  sessions.begin(2)
  sessions.begin(3)
  sessions.recordHeartbeat(3, 0, { isStalled: false, syncMs: 0 })
  sessions.recordEarlierContact(4, 0)
  expect([0, 500, 9999, 10_000].map(inContactAt)).toEqual([[2, 3], [2], [2], []])
})
