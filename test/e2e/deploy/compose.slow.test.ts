/** The Compose file: three real brokers started from the variables that Compose resolves. */
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { Client, loadBrokerConfig } from '../../../src/index.ts'
import { MAIN } from '../../support/broker-process.ts'
import { LineProcess, run } from '../../support/child-process.ts'
import { reservePorts } from '../../support/free-ports.ts'
import { skipUnless } from '../../support/programs.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { DEPLOY, tool, useHosts } from './support.ts'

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

  it('forms a cluster that a client on the host can use', async () => {
    const services = Object.entries(JSON.parse((await resolve('a secret for one test')).out).services)
    const addressOf = (index: number) => `127.0.0.${10 + index}`
    const variables = useHosts(Object.fromEntries(services.map(([name], index) => [name, addressOf(index)])))
    const [internalPort, ...hostPorts] = await reservePorts(1 + services.length)
    const brokers = services.map(([, { environment, ports }], index) => {
      const [{ target, published }] = ports
      // A published port becomes a listener on the host's address.
      const adapt = (value: string) =>
        value
          .replaceAll(':19092', `:${internalPort}`)
          .replace(`0.0.0.0:${target}`, `127.0.0.1:${hostPorts[index]}`)
          .replace(`localhost:${published}`, `localhost:${hostPorts[index]}`)
          .replace('0.0.0.0', addressOf(index))
      const env = Object.fromEntries(
        Object.entries(givenVariables(environment)).map(([name, value]) => [name, adapt(value)]),
      )
      return new LineProcess(process.execPath, [MAIN, 'start', '--log-format', 'json'], {
        cwd: temporaryDirectory('compose'),
        env: { ...env, ...variables, MILLRACE_CONFIG: join(DEPLOY, 'docker/broker.properties') },
      })
    })
    onTestFinished(() => Promise.all(brokers.map((broker) => broker.kill('SIGKILL'))))
    await Promise.all(brokers.map((broker) => broker.line()))

    const client = new Client({ bootstrap: `localhost:${hostPorts[0]}` })
    onTestFinished(() => client.close())
    await client.admin().createTopics([{ name: 'events' }])
    expect(await client.producer().send({ topic: 'events', value: 'a' })).toMatchObject({ offset: 0 })
    const cluster = await client.admin().describeCluster()
    expect(cluster.brokers.map(({ port }) => port).sort()).toEqual(hostPorts.toSorted())
  })
})
