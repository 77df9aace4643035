import { expect, it } from 'vitest'
import { countMostOfKey, findViolations, runWithKills } from './queue-kills.ts'

it(
  'a queue with twenty workers survives kills of workers and of its leader',
  { timeout: 600_000 },
  async () => {
    const { sentCount, letters } = await runWithKills({ processCount: 4, kills: ['leader'] })
    expect(letters.length).toBeGreaterThanOrEqual(sentCount / 50)
  },
)

it(
  'Q16: a limit for each key holds through kills of workers and of the leader',
  { timeout: 600_000 },
  async () => {
    const { deliveries } = await runWithKills({ processCount: 4, kills: ['leader'], keyConcurrency: 2 })
    expect(countMostOfKey(deliveries), 'Q16').toBe(2)
  },
)

it.each([
  ['lost', [{ deliveryCount: 1, started: 1, failed: 2 }]],
  [
    'one lock for two workers',
    [
      { deliveryCount: 1, started: 1, succeeded: 2 },
      { deliveryCount: 1, started: 3 },
    ],
  ],
  [
    'two live locks',
    [
      { deliveryCount: 1, started: 1, succeeded: 3, accepted: 4 },
      { deliveryCount: 2, started: 2 },
    ],
  ],
  [
    'delivered after its acceptance',
    [
      { deliveryCount: 1, started: 1, succeeded: 2, accepted: 3 },
      { deliveryCount: 2, started: 4 },
    ],
  ],
])('the check finds: %s', (violation, deliveries) => {
  const history = deliveries.map((delivery) => ({ offset: 0, ...delivery }))
  expect(findViolations(1, history, new Set())).toEqual([expect.stringMatching(`^${violation}:`)])
})
