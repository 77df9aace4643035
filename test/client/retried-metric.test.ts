/** The gauge that tells `MillraceQueueFailing` how many jobs fail. */
import { expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../src/testing.ts'
import { until } from '../support/cluster-processes.ts'

it('counts the jobs that are retried, and no scheduled ones', async () => {
  const broker = await startBroker()
  const stop = new AbortController()
  const jobs = broker.client().jobs('q', { partitions: 1 })
  await jobs.add('later', { notBefore: 4_102_444_800_000 })
  await jobs.add('fails')
  const running = jobs.run(() => Promise.reject(new Error('No')), { signal: stop.signal })
  onTestFinished(async () => {
    stop.abort()
    await running
    await broker.close()
  })
  const read = async (name) => {
    const text = await (await fetch(`http://${broker.bootstrap}/metrics`)).text()
    return Number(new RegExp(`^millrace_share_${name}\\{.*\\} (\\d+)`, 'm').exec(text)?.[1])
  }
  await until('the job has failed', async () => (await read('failed_attempts_total')) > 0)
  expect([await read('lag'), await read('retried_records')]).toEqual([2, 1])
})
