import { expect, it } from 'vitest'
import { LogFixture } from '../fixture.ts'
import { makeBatch } from '../support.ts'

it('D6: concurrent removals write each checkpoint once, and leave no offsets behind', async () => {
  const fixture = await new LogFixture({ fileDeleteDelayMs: 0 }).open()
  await fixture.append(makeBatch())
  for (const partition of [1, 2, 3]) await fixture.create('orders', partition)
  await fixture.run(fixture.manager.maintenance.checkpoint())
  let writes = 0
  fixture.node.disk.onOperation = (_number, kind, path) => {
    if (kind === 'create' && path.includes('recovery-point')) writes++
  }
  await fixture.run(Promise.all([0, 1, 2, 3].map((partition) => fixture.manager.remove('orders', partition))))
  expect(writes).toBe(1)
  await fixture.pass(1000)
  await fixture.restart('power cut')
  expect(fixture.log.logEndOffset).toBe(0)
})
