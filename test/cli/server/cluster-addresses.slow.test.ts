/** `start --brokers` with each address form that works for one broker. */
import { networkInterfaces } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { planAddresses } from '../../../cli/server/listener-flags.ts'
import { flagsOf, loadBrokerConfig } from '../../../src/broker/config/broker-config.ts'
import { LineProcess } from '../../support/child-process.ts'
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
])('replicates with %s', { timeout: 120_000 }, async ([name, flags], { skip }) => {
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

const plan = (settings) => planAddresses(loadBrokerConfig({ flags: flagsOf(settings) }), 2)

it.each([
  ['0.0.0.0', '127.0.0.1:9093'],
  ['[::]', '[::1]:9093'],
])('reaches brokers bound to %s over loopback, and advertises a port for each', async (host, peerAddress) => {
  const [, second] = await plan({ listeners: `any://${host}:9092`, 'advertised.listeners': 'any://out:100' })
  expect(second).toMatchObject({ peerAddress, advertisedListeners: [{ host: 'out', port: 101 }] })
})

it('rejects overlapping port ranges', async () => {
  await expect(plan({ listeners: 'kafka://h:1,http://h:2' })).rejects.toThrow(
    'needs ports 1 to 2, but listener http uses 2',
  )
})
