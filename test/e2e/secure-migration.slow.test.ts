/** The procedures of docs/operations/security.md under load: plaintext to TLS, SASL and ACLs, then a rotation of cluster.secret. */
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { flagsOf } from '../../src/broker/config/broker-config.ts'
import { Client, startBroker, type Broker, type NodeClientOptions } from '../../src/index.ts'
import { adminOptions } from '../../src/node/test-security.ts'
import { ClusterLoad } from '../support/cluster-load.ts'
import { until } from '../support/cluster-processes.ts'
import { newClusterId } from '../../src/env/node/launch/cluster-settings.ts'
import { reservePorts } from '../support/free-ports.ts'
import { secureSetup } from '../support/secure-setup.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const NODES = [0, 1, 2]

it(
  'X12: secures a running cluster and rotates its secret without losing a record',
  { timeout: 300_000 },
  async () => {
    const directory = temporaryDirectory('migration')
    const setup = await secureSetup(directory)
    const {
      'cluster.secret': secret = '',
      'authorizer.class.name': authorizer = '',
      ...secureSettings
    } = setup.settings
    const open = (await reservePorts(6)).map((port) => `127.0.0.1:${port}`)
    const secure = open.splice(3)
    const voters = (addresses: string[]) => ({
      'controller.quorum.voters': addresses.map((address, node) => `${node}@${address}`).join(),
    })
    const settings = {
      'cluster.id': newClusterId(),
      'min.insync.replicas': '2',
      'broker.heartbeat.interval.ms': '100',
      ...voters(open),
    }
    let listeners = (node: number) => `any://${open[node]}`
    const log: string[] = []
    const start = (node: number) =>
      startBroker({
        flags: flagsOf({
          ...settings,
          'node.id': node,
          'log.dir': join(directory, `node${node}`),
          listeners: listeners(node),
        }),
        logTo: (line) => log.push(line),
      })
    const brokers: Broker[] = await Promise.all(NODES.map(start))
    onTestFinished(async () => void (await Promise.all(brokers.map((broker) => broker.kill()))))

    const startLoad = async (topic: string, options: NodeClientOptions) => {
      const client = new Client({ ...options, retryBackoffMaxMs: 100 })
      onTestFinished(() => client.close())
      await client.admin().createTopics([{ name: topic, partitions: 3, replicationFactor: 3 }])
      const load = new ClusterLoad({ seed: 1, topic, partitions: 3, pauseMs: 50, callsInFlight: 2 })
      load.writeWith(topic, client.producer())
      return { client, load, topic }
    }
    const isInSync = ({ image }: Broker) =>
      [...image.topicsByName.values()].every(({ partitions }) =>
        partitions.every(({ isr }) => isr.length === 3),
      )
    const roll = async ({ load }: { load: ClusterLoad }, changes: Record<string, string>) => {
      Object.assign(settings, changes)
      for (const node of NODES) {
        await brokers[node]!.close()
        brokers[node] = await start(node)
        await until('all replicas are in sync', () => brokers.every(isInSync))
        await load.everywhere()
      }
    }

    const before = await startLoad('before', { bootstrap: open })
    await roll(before, { 'cluster.secret.accepted': secret })
    await roll(before, { 'cluster.secret': secret, 'cluster.secret.accepted': 'none' })
    listeners = (node) => `any://${open[node]},SASL_SSL://${secure[node]}`
    await roll(before, {
      ...secureSettings,
      'authorizer.class.name': '',
      'listener.security.protocol.map': '',
      'cluster.secret.accepted': '',
    })
    await roll(before, {
      ...voters(secure),
      'inter.broker.listener.name': 'SASL_SSL',
      'authorizer.class.name': authorizer,
      'super.users': 'User:admin;User:ANONYMOUS',
    })
    const after = await startLoad('after', { bootstrap: secure, ...adminOptions(setup) })
    await before.load.stop()
    await before.client.close()
    listeners = (node) => `SASL_SSL://${secure[node]}`
    const next = 'the next cluster secret'
    await roll(after, { 'super.users': 'User:admin', 'cluster.secret.accepted': next })
    await roll(after, { 'cluster.secret': next, 'cluster.secret.accepted': secret })
    await roll(after, { 'cluster.secret.accepted': '' })
    await after.load.stop()

    for (const { load, topic } of [before, after]) {
      expect(load.acknowledgedOf(topic)).toBeGreaterThan(0)
      expect(
        await load.check(after.client.consumer({ topics: [topic], from: 'beginning', untilEnd: true })),
      ).toBe('')
    }
    const unwanted = ['PEER_WRONG_PROOF', 'TLS failed', secret, next, setup.password, 'PRIVATE KEY']
    expect(log.filter((line) => unwanted.some((text) => line.includes(text)))).toEqual([])
  },
)
