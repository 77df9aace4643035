/** `cluster grow` does not copy the empty log that replaced a lost one. */
import { afterEach, expect, it, vi } from 'vitest'
import { useBroker } from '../embedded.ts'

const broker = useBroker()
afterEach(() => vi.restoreAllMocks())

it('starts nothing while there is an unaccepted loss', async () => {
  const admin = broker.client.admin()
  vi.spyOn(Object.getPrototypeOf(admin), 'describeTopics').mockResolvedValueOnce([
    { name: 'scratch', partitions: [{ partition: 2, hasUnacceptedLoss: true }] },
  ])
  expect(await broker.millrace('cluster grow')).toMatchObject({
    code: 1,
    err: expect.stringMatching(/scratch-2.*with the volume.*elect scratch --unclean/s),
  })
  expect(await admin.describeBalance()).toMatchObject({ state: 'idle' })
  expect(await broker.millrace('cluster grow')).toMatchObject({ code: 0 })
})
