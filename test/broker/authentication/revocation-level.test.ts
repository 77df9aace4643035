/** Token revocation writes a record that a broker of level 2 cannot read. */
import { expect, it } from 'vitest'
import { LATEST_VERSION_LEVEL, MILLRACE_VERSION } from '../../../src/metadata/features.ts'
import { SimCluster } from '../../sim/support/sim-cluster.ts'

it('rejects a revocation at level 2, deletes a user without one, and accepts it after the upgrade', async () => {
  const cluster = new SimCluster({})
  cluster.host(3).features = new Map([[MILLRACE_VERSION, { min: 1, max: 2 }]])
  await cluster.begun()
  await cluster.untilWhole()
  const admin = cluster.client('admin').admin()
  const revoked = () => [...cluster.image.tokenRevocations.keys()]

  await expect(cluster.run(admin.revokeTokens('page'))).rejects.toMatchObject({
    code: 'UNSUPPORTED_VERSION',
    message: expect.stringContaining(MILLRACE_VERSION),
  })
  await cluster.run(admin.setUser('carol', { password: 'p' }))
  await cluster.run(admin.deleteUser('carol'))
  await cluster.pass(1000)
  expect(revoked()).toEqual([])

  cluster.host(3).features = new Map([[MILLRACE_VERSION, { min: 1, max: LATEST_VERSION_LEVEL }]])
  await cluster.restart(cluster.host(3), 'close')
  await cluster.untilWhole()
  const featureUpdates = [{ feature: MILLRACE_VERSION, maxVersionLevel: LATEST_VERSION_LEVEL }]
  await cluster.call(cluster.host(1), 'UpdateFeatures', 2, { featureUpdates, validateOnly: false })
  await cluster.run(admin.revokeTokens('page'))
  await cluster.pass(1000)
  expect(revoked()).toEqual(['page'])
})
