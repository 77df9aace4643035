/** A consume-transform-produce job under random faults. EXACTLY_ONCE_SEEDS sets the number of seeds. */
import { expect, it } from 'vitest'
import { TransactionError } from '../../../../src/index.ts'
import { SESSION_MS, startJob } from '../../support/transform-job.ts'

const SEEDS = Array.from({ length: Number(process.env.EXACTLY_ONCE_SEEDS ?? 4) }, (_, index) => index + 1)
const WORKERS = ['w1', 'w2', 'w3']
const FAULT_COUNT = 14
const ROUNDS_MAX = 3

it.each(SEEDS)('gives exact results while brokers and workers fail (seed %i)', async (seed) => {
  await using job = await startJob({ seed, transactionProtocol: seed % 2 === 0 ? 1 : 'auto' })
  const { world, brokerNames } = job
  const driver = world.machine('driver')
  const pick = (items) => items[Math.floor(driver.random() * items.length)]
  const wait = () => world.clock.advance(driver.random() * 2 * SESSION_MS)
  const unexpected = []

  /** Restarts a worker after a fatal error, as a process supervisor would. */
  async function supervise(name) {
    const { clock } = world.machine(name)
    const options = { transactionTimeoutMs: 5000, deliveryTimeoutMs: pick([2000, 120_000]) }
    while (unexpected.length === 0) {
      await job
        .work(name, () => clock.sleep(30), options)
        .catch((error) => {
          if (!(error instanceof TransactionError) || error.kind === 'abortable') unexpected.push(error)
        })
    }
  }

  /** Each injects a fault and returns its repair. */
  const faults = [
    (worker) => {
      worker.kill()
      return () => {
        worker.restart()
        void supervise(worker.name)
      }
    },
    (worker) => {
      worker.pause()
      return () => worker.resume()
    },
    (_, broker) => {
      broker.kill()
      return () => broker.restart()
    },
    (worker, broker) => {
      world.cut([worker.name], [broker.name])
      return () => world.heal()
    },
    (worker) => {
      world.cut(brokerNames, [worker.name])
      return () => {
        world.reset(brokerNames, [worker.name])
        world.heal()
      }
    },
  ]

  for (const name of WORKERS) void supervise(name)
  // A round whose faults all miss the open transactions proves little, so another follows.
  let abortedCount = 0
  for (let round = 1; round <= ROUNDS_MAX && abortedCount === 0; round++) {
    for (let step = 0; step < FAULT_COUNT; step++) {
      // Slow links make a fault likely to hit a commit in progress.
      world.delay(WORKERS, brokerNames, [1, 30])
      await world.run(job.feed(90))
      await world.clock.advance(driver.random() * 1000)
      const repair = faults[step % faults.length](world.machine(pick(WORKERS)), pick(world.brokers))
      await wait()
      await repair()
    }
    await world.untilWhole()
    await job.expectExactOutput()
    expect(unexpected).toEqual([])
    abortedCount = (await job.output('read_uncommitted')).length - 90 * FAULT_COUNT * round
  }
  expect(abortedCount, 'some output was aborted').toBeGreaterThan(0)
})
