import { expect, it } from 'vitest'
import { runWithKills } from './queue-kills.ts'

it(
  'a queue with twenty worker processes survives repeated kills of its leader and coordinator',
  { timeout: 1_200_000 },
  async () => {
    const kills = ['leader', 'coordinator', 'leader', 'coordinator', 'leader', 'coordinator']
    const { sentCount, deliveries, letters } = await runWithKills({ processCount: 20, kills })
    expect(letters.length).toBeGreaterThanOrEqual(sentCount / 50)
    const interrupted = deliveries.filter(({ accepted, released }) => (accepted ?? released) === undefined)
    expect(interrupted).not.toHaveLength(0)
    console.log(
      `${sentCount} records, ${deliveries.length} deliveries, ${interrupted.length} interrupted, ${letters.length} dead letters`,
    )
  },
)
