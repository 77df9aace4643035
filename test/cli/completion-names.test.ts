/** Any client can name a group, so completion must not let a name act in the operator's shell. */
import { expect, it } from 'vitest'
import { runCommand } from '../support/run-command.ts'
import { useBroker } from './embedded.ts'

const broker = useBroker()
const PLAIN = ['p-1.b_c', 'pâte']
const QUOTED = ['p q', 'p;touch${IFS}ran', 'p$(id)', 'p`id`', 'p*', "p'", 'p>out', 'p!!']
const OMITTED = ['p\nq', 'p\tq', 'p\u001b[2J', 'p\u202e', '--yes']

it('omits control characters and flags in every shell, and for bash whatever needs quoting', async () => {
  const topic = await broker.createTopic()
  for (const groupId of [...PLAIN, ...QUOTED, ...OMITTED])
    await broker.client.admin().alterGroupOffsets(groupId, [{ topic, partition: 0, offset: 0 }])
  const offered = async (...words) => {
    const { out } = await runCommand(['__complete', ...words], '', { MILLRACE_BOOTSTRAP: broker.bootstrap })
    return out.split('\n').slice(0, -1).sort()
  }
  // A completion offers nothing if the broker takes over 500 ms.
  const eventually = (...words) => expect.poll(() => offered(...words), { timeout: 20_000 })
  await eventually('--line', 'millrace group describe ').toEqual(PLAIN)
  await eventually('--', 'group', 'describe', '').toEqual([...PLAIN, ...QUOTED].sort())
})
