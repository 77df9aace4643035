/** Snapshots of the metadata in a whole cluster, taken as often as the setting says. */
import { describe, expect, it } from 'vitest'
import { imageHash } from '../../../support/image-hash.ts'
import { SimCluster, type Said } from '../../support/sim-cluster.ts'

const WRITTEN = 'raft.snapshot_written'
const INSTALLED = 'raft.snapshot_installed'

async function live(settings: Readonly<Record<string, string>>) {
  const cluster = await SimCluster.start({ settings })
  const said: Said[] = []
  cluster.listeners.push((line) => said.push(line))
  const away = cluster.hosts.find((host) => host !== cluster.controller)!
  cluster.kill(away, 'crash')
  for (let index = 0; index < 12; index++) await cluster.createTopic(`t${index}`, { replicationFactor: 2 })
  await cluster.run(cluster.revive(away))
  await cluster.untilWhole()
  return { cluster, away, has: (event: string) => said.filter((line) => line.fields['event'] === event) }
}

describe('Metadata snapshots', () => {
  it('M6: are written after the configured number of bytes, and replace the log of a broker that was down', async () => {
    const { cluster, away, has } = await live({ 'metadata.log.max.record.bytes.between.snapshots': '1000' })
    expect(has(WRITTEN).length).toBeGreaterThan(2)
    expect(has(INSTALLED).map(({ node }) => node)).toEqual([away.name])
    const hashes = cluster.hosts.map(({ broker }) => imageHash(broker!.image))
    expect(new Set(hashes).size).toBe(1)
  })

  it('are not needed by a broker that missed only records after the snapshot', async () => {
    const { has } = await live({})
    expect([...has(WRITTEN), ...has(INSTALLED)]).toEqual([])
  })
})
