import { expect, it } from 'vitest'
import { ClientError } from '../../../src/client/client-error.ts'
import { Reroutes } from '../../../src/client/jobs/reroutes.ts'

/** Each job's attempts end as listed. Returns the jobs in the order in which the cluster has accepted them. */
async function accepted(jobs) {
  const reroutes = new Reroutes()
  const log = []
  const sends = jobs.map((outcomes, index) =>
    reroutes.send({
      replaces: 'n',
      send: async () => {
        const outcome = outcomes.shift()
        if (outcome === 'ok') return { offset: log.push(index) }
        if (outcome === 'duplicate') return { offset: 0, duplicate: true }
        throw new ClientError('INVALID_RECORD', outcome)
      },
      hasMoved: ({ message }) => message === 'moved',
      refresh: () => Promise.resolve(),
    }),
  )
  await Promise.allSettled(sends)
  return log
}

const OUTCOMES = [
  ['ok'],
  ['moved', 'ok'],
  ['moved', 'moved', 'ok'],
  ['failed'],
  ['moved', 'failed'],
  ['duplicate'],
]

it('leaves the latest replacement of a name that can be sent', async () => {
  for (const first of OUTCOMES)
    for (const second of OUTCOMES)
      for (const third of OUTCOMES) {
        const jobs = [first, second, third]
        const log = await accepted(jobs.map((one) => [...one]))
        expect(log.at(-1) ?? -1, JSON.stringify(jobs)).toBe(jobs.findLastIndex((one) => one.at(-1) === 'ok'))
      }
})

it('sees a replacement that follows a failed one', async () => {
  const reroutes = new Reroutes()
  const moved = new ClientError('INVALID_RECORD', 'moved')
  let refreshed
  const refreshing = new Promise((resolve) => (refreshed = resolve))
  const add = (...outcomes) =>
    reroutes.send({
      replaces: 'n',
      send: async () => (outcomes[0] instanceof Error ? Promise.reject(outcomes.shift()) : outcomes[0]),
      hasMoved: (error) => error === moved,
      refresh: () => refreshing,
    })
  const oldest = add(moved, { offset: 1 })
  await expect(add(new Error('aborted'))).rejects.toThrow('aborted')
  await add({ offset: 0 })
  refreshed()
  expect(await oldest).toEqual({ offset: 0 })
})
