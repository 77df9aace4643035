/** Connection limits in a simulated cluster, where peers and clients share a port. */
import { expect, it } from 'vitest'
import { SimCluster } from '../../sim/support/sim-cluster.ts'

async function limitedTo(settings) {
  const cluster = await SimCluster.start()
  const admin = await cluster.rawClient(cluster.host(1))
  const configs = Object.entries(settings).map(([name, value]) => ({ name, value, configOperation: 0 }))
  const resources = [{ resourceType: 4, resourceName: '', configs }]
  const { responses } = await cluster.run(
    admin.call('IncrementalAlterConfigs', 1, { resources, validateOnly: false }),
  )
  expect(responses[0].errorCode).toBe(0)
  await cluster.pass(1000)
  return cluster
}

async function connect(cluster) {
  try {
    const client = await cluster.rawClient(cluster.host(2))
    await cluster.run(client.call('ApiVersions', 0, {}))
    return client
  } catch {
    return null
  }
}

it('limits new connections per second', async () => {
  const cluster = await limitedTo({ 'max.connection.creation.rate': '1' })
  expect(await connect(cluster)).not.toBeNull()
  expect(await connect(cluster)).toBeNull()
  await cluster.pass(1000)
  expect(await connect(cluster)).not.toBeNull()
})

it.each(['max.connections', 'max.connections.per.ip'])(
  '%s survives a restart and counts only clients',
  async (name) => {
    const cluster = await limitedTo({ [name]: '1' })
    await cluster.restart(cluster.host(2), 'crash')
    const first = await connect(cluster)
    expect(await connect(cluster)).toBeNull()
    first.close()
    await cluster.pass(100)
    expect(await connect(cluster)).not.toBeNull()
  },
)
