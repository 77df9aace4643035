/** The variables that Compose resolves. test/e2e/kubernetes runs the containers. */
import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { loadBrokerConfig } from '../../../src/index.ts'
import { run } from '../../support/child-process.ts'
import { findSamples } from '../../support/markdown.ts'
import { skipUnless } from '../../support/programs.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { DEPLOY, tool } from './support.ts'

const resolve = (secret: string, variables = {}) =>
  run('docker-compose', ['--file', join(DEPLOY, 'docker/compose.yaml'), 'config', '--format', 'json'], {
    env: { MILLRACE_CLUSTER_SECRET: secret, SECURITY_PROTOCOL: 'PLAINTEXT', ...variables },
  })

/** A variable without a value is left out of the container. */
const givenVariables = (environment) =>
  Object.fromEntries(Object.entries(environment).filter(([, value]) => value !== null))

skipUnless(tool('docker-compose', 'version'))('the Compose file', () => {
  it('has no default secret', async () => {
    expect((await resolve('')).err).toContain('MILLRACE_CLUSTER_SECRET')
  })

  it('has no default security protocol', async () => {
    expect((await resolve('a secret for one test', { SECURITY_PROTOCOL: '' })).err).toContain('SASL_SSL')
  })

  it.each([
    [
      'SECURITY_PROTOCOL=SASL_SSL',
      {
        listeners: [{ securityProtocol: 'SASL_SSL' }, { securityProtocol: 'SASL_SSL' }],
        superUsers: ['User:admin'],
      },
    ],
    ['SECURITY_PROTOCOL=PLAINTEXT', { authorizerClassName: '' }],
  ])('gives the brokers settings that start, from the manual’s sample with %s', async (text, expected) => {
    const cwd = temporaryDirectory('compose')
    cpSync(join(DEPLOY, 'docker'), join(cwd, 'deploy/docker'), { recursive: true })
    const samples = findSamples(readFileSync(join(DEPLOY, '../docs/operations/deployment.md'), 'utf8'))
    const script = samples.find((sample) => sample.text.includes(text)).text.replace(/^(docker|npx) .*/gm, '')
    const prepared = await run('sh', ['-ec', script], { cwd })
    expect(prepared.code, prepared.err).toBe(0)
    const { out } = await run(
      'docker-compose',
      ['--file', 'deploy/docker/compose.yaml', 'config', '--format', 'json'],
      { cwd },
    )
    const environment = new Map(Object.entries(givenVariables(JSON.parse(out).services.broker1.environment)))
    expect(loadBrokerConfig({ environment, checksRefusals: true })).toMatchObject(expected)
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
