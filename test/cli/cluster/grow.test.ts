/** `cluster grow` copies the empty log that replaced a lost one only once the loss is accepted. */
import { afterEach, expect, it, vi } from 'vitest'
import { useBroker } from '../embedded.ts'

const broker = useBroker()
afterEach(() => vi.restoreAllMocks())

it.each([
  { who: 'a person who declines', answer: 'n\n', isTty: true, code: 1, runCount: 0 },
  { who: 'a person who agrees', answer: 'y\n', isTty: true, code: 0, runCount: 1 },
  { who: 'a person with --yes', flags: ' --yes', answer: '', isTty: true, code: 0, runCount: 1 },
  { who: 'a script', answer: '', isTty: false, code: 2, runCount: 0 },
])('names an unaccepted loss to $who', async ({ flags = '', answer, isTty, code, runCount }) => {
  const admin = Object.getPrototypeOf(broker.client.admin())
  const startBalance = vi.spyOn(admin, 'startBalance')
  const electLeaders = vi.spyOn(admin, 'electLeaders').mockResolvedValue([])
  vi.spyOn(admin, 'describeTopics').mockResolvedValueOnce([
    { name: 'scratch', partitions: [{ partition: 2, hasUnacceptedLoss: true }] },
  ])
  expect(await broker.millrace(`cluster grow${flags}`, answer, isTty)).toMatchObject({
    code,
    err: expect.stringMatching(/scratch-2.*with the volume.*elect scratch --unclean/s),
  })
  expect(electLeaders).toHaveBeenCalledTimes(runCount)
  expect(startBalance).toHaveBeenCalledTimes(runCount)
})
