/** The scrub under crashes and load (docs/development/faults.md D11, ST-12). */
import { expect, it } from 'vitest'
import { runScrubFaults } from '../../../support/scrub-faults.ts'
import { bytesOf, LOG, logged, scrubWorld, segmentsOf } from '../../../support/scrub-world.ts'

it.each([
  ['closed', 0],
  ['active', -1],
])('D11 ST-12: a power cut at any step of the repair of a %s segment loses nothing', async (_, index) => {
  let step = 1
  for (; ; step++) {
    const { cluster } = await scrubWorld({ seed: `step ${step}`, count: 15 })
    const host = cluster.host(3)
    const { disk } = host.node
    await cluster.pass(1000)
    const original = bytesOf(host)
    disk.flipBit(segmentsOf(host).at(index), 100, 0)
    let left = step
    disk.onOperation = (_number, _kind, path) => {
      if (path.startsWith(LOG) && --left === 0) cluster.kill(host, 'power cut')
    }
    await cluster.run(() => left <= 0 || logged(cluster, 'scrub.repaired').length > 0)
    if (left > 0) break
    await cluster.run(cluster.revive(host))
    await cluster.run(() => bytesOf(host) === original)
    // Startup reads the active segment, and may replace the log if the damage is still there.
    if (index === 0) expect(logged(cluster, 'partition.quarantined'), `D11: step ${step}`).toEqual([])
  }
  expect(step).toBeGreaterThan(8)
})

it('D11: repairs under load, crashes, retention and compaction', async () => {
  let repairedCount = 0
  for (const seed of [1, 2, 3]) repairedCount += await runScrubFaults(seed)
  expect(repairedCount).toBeGreaterThan(0)
})
