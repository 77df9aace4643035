/** Q15 and Q17 on three processes: brokers are killed and stopped under live workers. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { Client, RetryError, silentLogger } from '../../src/index.ts'
import { ClusterProcesses, until } from '../support/cluster-processes.ts'
import { inSync } from '../support/every-broker.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const WAIT_MS = 120_000

it(
  'jobs with one attempt all run, beside postponed ones and through kills',
  { timeout: 400_000 },
  async () => {
    const cluster = await ClusterProcesses.forTest({
      directory: temporaryDirectory('queue-attempts'),
      settings: { 'offsets.topic.num.partitions': '3' },
    })
    await using client = new Client({
      bootstrap: cluster.bootstrap,
      logger: silentLogger,
      requestTimeoutMs: WAIT_MS,
    })
    const jobs = client.jobs('payments', { deliveryLimit: 1, partitions: 3 })
    await Promise.all(Array.from({ length: 400 }, () => jobs.add('throttled')))
    const started = new Set()
    const handler = async ({ value }) => {
      await sleep(2)
      if (value === 'throttled') throw new RetryError('over its limit', { afterMs: 1, usesAttempt: false })
      started.add(value)
    }
    // The grace covers a machine that is too busy to reconnect at once.
    for (let count = 0; count < 3; count++) void jobs.run(handler, { reconnectGraceMs: 30_000 })
    let addedCount = 0
    for (const [nodeId, end] of [
      [1, 'kill'],
      [2, 'stop'],
      [3, 'kill'],
    ]) {
      await inSync(cluster.bootstrap, 'payments')
      await Promise.all(Array.from({ length: 1000 }, () => jobs.add(addedCount++)))
      await until('new jobs run', () => started.size > addedCount - 900, WAIT_MS)
      await cluster.broker(nodeId)[end]()
      await cluster.broker(nodeId).restart()
    }
    await until('all jobs have started', () => started.size === addedCount, WAIT_MS)
    expect(started.size).toBe(3000)
  },
)
