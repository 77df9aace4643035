/** A seeded run of the scrub under load, with crashes, retention and compaction, checked by the oracle. */
import { expect } from 'vitest'
import { Prng } from '../../../src/env/sim/prng.ts'
import { rot } from '../generator/damage.ts'
import { ClusterLoad } from './cluster-load.ts'
import { logged, metric, nextPass, SCRUB_SETTINGS, segmentsOf, TOPIC } from './scrub-world.ts'
import { DIRECTORY, SimCluster } from './sim-cluster.ts'

/** Logs that change under the scrub and are never corrupt. */
const BUSY_TOPICS = {
  compacted: {
    'cleanup.policy': 'compact',
    'min.cleanable.dirty.ratio': '0.01',
    'delete.retention.ms': '300',
  },
  expiring: { 'retention.bytes': '4096' },
}

/** @returns The number of repaired segments. */
export async function runScrubFaults(seed) {
  const random = new Prng(`scrub ${seed}`)
  const settings = {
    ...SCRUB_SETTINGS,
    'log.scrub.io.max.bytes.per.second': String([200_000, 8_000_000][random.below(2)]),
    'log.cleaner.backoff.ms': '100',
    'log.retention.check.interval.ms': '100',
  }
  const cluster = await SimCluster.start({ seed: `scrub ${seed}`, settings })
  await cluster.createTopic(TOPIC)
  for (const [name, configs] of Object.entries(BUSY_TOPICS)) await cluster.createTopic(name, { configs })
  const places = [{ topic: TOPIC, partition: 0 }]
  const load = new ClusterLoad(cluster, { places, producers: [{}], consumers: [100_000] })
  const client = cluster.client('busy')
  const producer = client.producer({ batchBytesMax: 300 })
  const churn = () => {
    const records = Object.keys(BUSY_TOPICS).flatMap((topic) =>
      Array.from({ length: 30 }, () => ({ topic, key: `k${random.below(20)}`, value: 'v'.repeat(80) })),
    )
    return cluster.run(producer.sendAll(records))
  }
  await load.progress(80)
  for (let round = 0; round < 4; round++) {
    const host = cluster.hosts[random.below(3)]
    const closed = segmentsOf(host).slice(0, -1)
    rot(
      host,
      random,
      closed.map((path) => path.slice(DIRECTORY.length + 1)),
    )
    await churn()
    await cluster.pass(random.between(0, 400))
    if (random.chance(0.6)) {
      const victim = random.chance(0.5) ? host : cluster.hosts[random.below(3)]
      await cluster.restart(victim, ['close', 'crash', 'power cut'][random.below(3)])
    }
    await churn()
    // A replica that startup or a read found corrupt is fetched again, which takes an upkeep interval.
    do {
      await cluster.untilWhole()
      await nextPass(cluster, host)
    } while (metric(host, 'unrepaired_segments') > 0 || !cluster.isWhole)
  }
  const falseAlarms = cluster.said.filter(
    ({ fields }) => fields['event'] === 'scrub.corrupt' && fields['topic'] !== TOPIC,
  )
  expect(falseAlarms, 'D11').toEqual([])
  await cluster.run(client.close())
  for (const name of Object.keys(BUSY_TOPICS))
    await cluster.run(cluster.client(`delete-${name}`).admin().deleteTopics([name]))
  await load.finish()
  load.invariants.close()
  return logged(cluster, 'scrub.repaired').length
}
