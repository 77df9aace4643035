/** The variables that Compose resolves. test/e2e/kubernetes runs the containers. */
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { loadBrokerConfig } from '../../../src/index.ts'
import { run } from '../../support/child-process.ts'
import { skipUnless } from '../../support/programs.ts'
import { DEPLOY, tool } from './support.ts'

const resolve = (secret: string, variables = {}) =>
  run('docker-compose', ['--file', join(DEPLOY, 'docker/compose.yaml'), 'config', '--format', 'json'], {
    env: { MILLRACE_CLUSTER_SECRET: secret, ...variables },
  })

/** A variable without a value is left out of the container. */
const givenVariables = (environment) =>
  Object.fromEntries(Object.entries(environment).filter(([, value]) => value !== null))

skipUnless(tool('docker-compose', 'version'))('the Compose file', () => {
  it('has no default secret', async () => {
    expect((await resolve('')).err).toContain('MILLRACE_CLUSTER_SECRET')
  })

  it('turns tiered storage on if it is given a bucket', async () => {
    const { out } = await resolve('a secret for one test', {
      MILLRACE_REMOTE_LOG_STORAGE_SYSTEM_ENABLE: 'true',
      MILLRACE_REMOTE_LOG_STORAGE_URL: 's3://b/p',
    })
    const environment = givenVariables(JSON.parse(out).services.broker1.environment)
    expect(loadBrokerConfig({ environment: new Map(Object.entries(environment)) })).toMatchObject({
      isRemoteStorageEnabled: true,
      remoteUrl: 's3://b/p',
    })
  })
})
