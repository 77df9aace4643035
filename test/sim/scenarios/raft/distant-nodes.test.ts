/** The metadata quorum when a round trip takes longer than the interval at which requests are repeated. */
import { describe, expect, it } from 'vitest'
import { votersSetting } from '../../generator/growth.ts'
import { SimCluster } from '../../support/sim-cluster.ts'

const DEFAULT_TIMEOUTS = {
  'broker.session.timeout.ms': '9000',
  'broker.heartbeat.interval.ms': '2000',
  'controller.quorum.election.timeout.ms': '300',
  'controller.quorum.fetch.timeout.ms': '2000',
}

describe.each([120, 250])('With a round trip of %d ms', (roundTripMs) => {
  async function start(settings = {}) {
    const cluster = await SimCluster.start({
      seed: 'distant',
      brokers: 4,
      settings: { ...DEFAULT_TIMEOUTS, 'controller.quorum.voters': votersSetting([1, 2, 3]), ...settings },
    })
    const admin = cluster.client('admin').admin()
    const slowDown = () => (cluster.simulation.network.latencyMs = [roundTripMs / 2, roundTripMs / 2 + 1])
    return { cluster, slowDown, describeQuorum: () => cluster.run(admin.describeQuorum()) }
  }

  it('an idle cluster keeps its controller', async () => {
    const { cluster, slowDown, describeQuorum } = await start()
    const { leaderEpoch } = await describeQuorum()
    slowDown()
    await cluster.pass(20_000)
    expect(await describeQuorum()).toMatchObject({ leaderEpoch })
  })

  it('an observer finds the next controller', async () => {
    const { cluster, slowDown, describeQuorum } = await start()
    slowDown()
    cluster.kill(cluster.controller, 'power cut')
    await cluster.pass(20_000)
    const { observers, highWatermark } = await describeQuorum()
    expect(observers).toMatchObject([{ logEndOffset: highWatermark }])
  })

  it('a voter catches up from a snapshot', async () => {
    const { cluster, slowDown } = await start({ 'metadata.log.max.record.bytes.between.snapshots': '256' })
    const voter = cluster.hosts.find((host) => host !== cluster.controller)
    await cluster.run(cluster.end(voter, 'close'))
    for (let index = 0; index < 30; index++) await cluster.createTopic(`topic-${index}`)
    slowDown()
    await cluster.run(cluster.revive(voter))
    await cluster.pass(20_000)
    expect(cluster.image.brokers.get(voter.id).isFenced).toBe(false)
  })
})
