/** Kafka Streams and Flink produce exact results while brokers and workers are killed with SIGKILL. */
import { expect, it } from 'vitest'
import { installEngine, Workload } from './workload.ts'

const WORKER_KILLS_MAX = 10

it.each([
  ['Kafka Streams with exactly_once_v2', 'streams', 2, []],
  ['Flink with incrementing transactional IDs', 'flink', 1, ['INCREMENTING']],
  ['Flink with pooled transactional IDs', 'flink', 1, ['POOLING']],
])('%s counts every record once', { timeout: 1_800_000 }, async (_, engine, workers, jobArguments) => {
  await installEngine(engine)
  const workload = new Workload()
  await workload.start(engine, workers, ...jobArguments)

  await workload.failBroker(1)
  await workload.failBroker(2)

  // The worker recovers while a broker fails.
  await workload.killWorker(0)
  workload.startWorker(0)
  await workload.failBroker(3)

  // A kill between two transactions proves little, so repeat until one has been interrupted.
  let kills = 1
  do {
    expect(kills, 'no kill has interrupted a transaction').toBeLessThan(WORKER_KILLS_MAX)
    const worker = kills++ % workers
    await workload.killWorker(worker)
    workload.startWorker(worker)
    await workload.catchUp()
  } while (!(await workload.hasAbortedOutput()))

  await workload.expectExactResult()
})
