/** `start --brokers` with each address form that works for one broker. */
import { networkInterfaces } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { checkPortRanges, peerAddressOf, planAddresses } from '../../../cli/server/listener-flags.ts'
import { flagsOf, loadBrokerConfig } from '../../../src/broker/config/broker-config.ts'
import { LineProcess } from '../../support/child-process.ts'
import { reservePorts } from '../../support/free-ports.ts'
import { REPOSITORY } from '../../support/repository.ts'
import { runCommand } from '../../support/run-command.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

const directory = temporaryDirectory('cluster-addresses')
const hasIpv6 = Object.values(networkInterfaces())
  .flat()
  .some(({ address }) => address === '::1')

it.for([
  ['ipv6', '--host ::1 --port 0'],
  ['short-ipv4', '--host 127.1 --port 0'],
  ['tcp-only', '--set listeners=kafka://127.0.0.1:0'],
  ['two-listeners', '--set listeners=PLAINTEXT://localhost:0,http://127.0.0.1:0'],
  ['path', '--port 0 --set websocket.path=/kafka'],
])('replicates with %s', async ([name, flags], { skip }) => {
  if (name === 'ipv6' && !hasIpv6) skip()
  const args = `start --brokers 2 -o json --set min.insync.replicas=2 ${flags}`.split(' ')
  const cluster = new LineProcess(process.execPath, [
    join(REPOSITORY, 'dist/cli/main.js'),
    ...args,
    '-d',
    join(directory, name),
  ])
  try {
    const { brokers } = JSON.parse(await cluster.line())
    const environment = { MILLRACE_BOOTSTRAP: brokers[0].listeners[0].bootstrap }
    expect(await runCommand(['topic', 'create', 't'], '', environment)).toMatchObject({ code: 0 })
    expect(await runCommand(['produce', 't'], 'one\n', environment)).toMatchObject({ code: 0 })
  } finally {
    await cluster.kill('SIGTERM')
  }
})

it('forms a cluster of two voters and a plain broker from KAFKA_* variables', async () => {
  const addresses = (await reservePorts(2)).map((port) => `127.0.0.1:${port}`)
  const nodes = [...addresses, null].map((controller, index) => {
    const env = {
      CLUSTER_ID: 'MkU3OEVBNTcwNTJENDM2Qg',
      KAFKA_NODE_ID: String(index),
      KAFKA_PROCESS_ROLES: controller === null ? 'broker' : 'broker,controller',
      KAFKA_LISTENERS: `${controller === null ? '' : `CONTROLLER://${controller},`}INTERNAL://127.0.0.1:0`,
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: 'CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT',
      KAFKA_CONTROLLER_LISTENER_NAMES: 'CONTROLLER',
      KAFKA_CONTROLLER_QUORUM_VOTERS: `0@${addresses[0]},1@${addresses[1]}`,
      KAFKA_DEFAULT_REPLICATION_FACTOR: '3',
      KAFKA_MIN_INSYNC_REPLICAS: '3',
      KAFKA_NUM_PARTITIONS: '3',
      KAFKA_LOG_DIRS: join(directory, `node${index}`),
    }
    return new LineProcess(
      process.execPath,
      [join(REPOSITORY, 'dist/cli/main.js'), 'start', '--kafka-env', '-o', 'json'],
      { env },
    )
  })
  try {
    const [line] = await Promise.all(nodes.map((node) => node.line()))
    const environment = { MILLRACE_BOOTSTRAP: JSON.parse(line).listeners[0].bootstrap }
    expect(await runCommand(['topic', 'create', 't'], '', environment)).toMatchObject({ code: 0 })
    for (const partition of ['0', '1', '2'])
      expect(
        await runCommand(['produce', 't', '--partition', partition], 'one\n', environment),
      ).toMatchObject({ code: 0 })
  } finally {
    await Promise.all(nodes.map((node) => node.kill('SIGKILL')))
  }
})

const plan = (settings) => planAddresses(loadBrokerConfig({ flags: flagsOf(settings) }), 2)

it.each([
  ['0.0.0.0', '127.0.0.1:9093'],
  ['[::]', '[::1]:9093'],
])('reaches brokers bound to %s over loopback, and advertises a port for each', async (host, peerAddress) => {
  const [, second] = await plan({ listeners: `any://${host}:9092`, 'advertised.listeners': 'any://out:100' })
  expect(peerAddressOf(second)).toBe(peerAddress)
  expect(second.advertisedListeners).toMatchObject([{ host: 'out', port: 101 }])
})

it('rejects overlapping port ranges', () => {
  const { listeners } = loadBrokerConfig({ flags: flagsOf({ listeners: 'kafka://h:1,http://h:2' }) })
  expect(() => checkPortRanges(listeners, 2)).toThrow('needs ports 1 to 2, but listener http uses 2')
})
