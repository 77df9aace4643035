/** The Helm chart: what it renders, and three real brokers started from that. */
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { parseAllDocuments } from 'yaml'
import { flagsOf } from '../../../src/broker/config/broker-config.ts'
import { createAuthority, issueCertificate } from '../../../src/env/node/tls/local-ca.ts'
import { Client, loadBrokerConfig } from '../../../src/index.ts'
import { startBroker } from '../../../src/testing.ts'
import { run } from '../../support/child-process.ts'
import { reservePortRange } from '../../support/free-ports.ts'
import { skipUnless } from '../../support/programs.ts'
import { LoopbackPod, podAddress } from './loopback-pod.ts'
import { DEPLOY, PATIENTLY, tool, useHosts } from './support.ts'

const CHART = join(DEPLOY, 'helm/millrace')
const BOOTSTRAP_HOST = 'log-millrace.data.svc.cluster.local'
const POD_DOMAIN = 'log-millrace-headless.data.svc.cluster.local'

const PORT_MAX = 65_535
const TWO_PROCESSES = { processes: 2, resources: { limits: { memory: '8Gi' } } }

async function render(values: object = {}) {
  const args = ['template', 'log', CHART, '--namespace', 'data', '--kube-version', '1.30.0', '--values', '-']
  const { code, out, err } = await run('helm', args, { input: JSON.stringify(values) })
  if (code !== 0) throw new Error(err)
  const objects = parseAllDocuments(out.toString()).map((document) => document.toJS())
  return (kind: string, name = 'log-millrace') =>
    objects.find((object) => object.kind === kind && object.metadata.name === name)
}

/** Creates the pods and the DNS records that Kubernetes would, and starts nothing. */
async function install(values: object, extraSecrets = {}) {
  const port = await reservePortRange(2)
  const find = await render({ ...values, port })
  const statefulSet = find('StatefulSet')
  const { serviceName, replicas } = statefulSet.spec
  const indexes = Array.from({ length: replicas }, (_, index) => index)
  const records = indexes.map((index) => [
    `${statefulSet.metadata.name}-${index}.${serviceName}.data.svc.cluster.local`,
    podAddress(index),
  ])
  const variables = useHosts({ ...Object.fromEntries(records), [BOOTSTRAP_HOST]: podAddress(0) })
  const generated = Object.fromEntries(
    Object.entries(find('Secret').data).map(([key, text]) => [key, atob(text)]),
  )
  const secrets = { 'log-millrace': generated, ...extraSecrets }
  const pods = indexes.map((index) => new LoopbackPod(statefulSet, index, secrets, variables))
  onTestFinished(() => Promise.all(pods.map((pod) => pod.process?.kill('SIGKILL'))))
  const connect = (options = {}) => {
    const client = new Client({ bootstrap: `${BOOTSTRAP_HOST}:${port}`, ...options })
    onTestFinished(() => client.close())
    return client
  }
  return { pods, connect, password: generated['admin-password'], find, secrets, variables }
}

const untilPasses = (pod: LoopbackPod, kind) => expect.poll(() => pod.probe(kind), PATIENTLY).toBe(true)

async function startAll(pods: LoopbackPod[]) {
  for (const pod of pods) pod.start()
  for (const pod of pods) await untilPasses(pod, 'startup')
}

async function tlsSecret() {
  const authority = await createAuthority()
  const { cert, key } = await issueCertificate(authority, 'CN=broker', {
    hosts: [BOOTSTRAP_HOST, `*.${POD_DOMAIN}`],
  })
  return { 'tls.crt': cert, 'tls.key': key, 'ca.crt': authority.cert }
}

async function readAll(client: Client, topic: string) {
  const values = []
  for await (const { value } of client.consumer({ topics: [topic], from: 'beginning', untilEnd: true }))
    values.push(Buffer.from(value).toString())
  return values
}

skipUnless(tool('helm', 'version'))('the Helm chart', () => {
  it('passes helm lint', async () => {
    const { code, out } = await run('helm', ['lint', '--strict', '--kube-version', '1.30.0', CHART])
    expect(code, out.toString()).toBe(0)
  })

  it('lets pods start and find each other before any is ready, and evicts one at a time', async () => {
    const find = await render({ podMonitor: { enabled: true } })
    const { spec } = find('StatefulSet')
    expect(spec.podManagementPolicy).toBe('Parallel')
    const selector = spec.template.metadata.labels
    expect(find('Service', spec.serviceName).spec).toMatchObject({ publishNotReadyAddresses: true, selector })
    expect(find('PodDisruptionBudget').spec).toEqual({
      maxUnavailable: 1,
      selector: { matchLabels: selector },
    })
    expect(find('PodMonitor').spec.selector.matchLabels).toEqual(selector)
    expect((await render({ replicas: 5 }))('StatefulSet').spec.template).toEqual(spec.template)
  })

  it('limits memory as docs/reference/limits.md computes it', async () => {
    const [{ env, resources }] = (await render())('StatefulSet').spec.template.spec.containers
    const heapMiB = Number(env.find(({ name }) => name === 'NODE_OPTIONS').value.split('=')[1])
    expect(Number.parseInt(resources.limits.memory) * 1024).toBeGreaterThanOrEqual(1.75 * heapMiB + 2122)
  })

  it('drops the default memory limit for a larger request, and leaves NODE_OPTIONS to extraEnv', async () => {
    const containerOf = async (values) =>
      (await render(values))('StatefulSet').spec.template.spec.containers[0]
    for (const [memory, limit] of [['8Gi'], ['4.5Gi'], ['5G'], [5e9], ['4Gi', '4Gi'], ['4G', '4Gi']])
      expect(
        (await containerOf({ resources: { requests: { memory } } })).resources.limits.memory,
        memory,
      ).toBe(limit)
    const extraEnv = [{ name: 'NODE_OPTIONS', value: '--max-old-space-size=6000' }]
    expect((await containerOf({ extraEnv })).env.filter(({ name }) => name === 'NODE_OPTIONS')).toEqual(
      extraEnv,
    )
  })

  it('gives the brokers their bucket, with its keys from a Secret', async () => {
    const remoteStorage = { url: 's3://b/p', endpoint: 'http://127.0.0.1:9', existingSecret: 'bucket' }
    const { spec } = (await render({ remoteStorage, serviceAccountName: 'log' }))('StatefulSet').spec.template
    const [{ args, env }] = spec.containers
    const flags = args.filter((arg) => arg.startsWith('--set=remote.')).map((arg) => arg.split('=').slice(1))
    const fromSecret = env.filter(({ valueFrom }) => valueFrom?.secretKeyRef?.name === 'bucket')
    const environment = Object.fromEntries(
      fromSecret.map(({ name, valueFrom }) => [name, valueFrom.secretKeyRef.key]),
    )
    expect(
      loadBrokerConfig({
        flags: flagsOf(Object.fromEntries(flags)),
        environment: new Map(Object.entries(environment)),
      }),
    ).toMatchObject({
      isRemoteStorageEnabled: true,
      remoteUrl: remoteStorage.url,
      remoteEndpoint: remoteStorage.endpoint,
      remoteAccessKeyId: 'access-key-id',
      remoteSecretAccessKey: 'secret-access-key',
    })
    expect(spec.serviceAccountName).toBe('log')
    expect(JSON.stringify((await render())('StatefulSet'))).not.toMatch(/remote/i)
  })

  it('turns the HTTP gateway on by one value', async () => {
    const argsOf = async (values) =>
      (await render(values))('StatefulSet').spec.template.spec.containers[0].args
    expect(await argsOf({ httpGateway: { enabled: true } })).toContain('--set=http.gateway.enable=true')
    expect((await argsOf({})).join()).not.toContain('gateway')
  })

  it('recommends a day of restore points until a retention is set', async () => {
    const isRecommended = async (values: object) => {
      const args = ['install', 'log', CHART, '--dry-run=client', '--values', '-']
      const { code, out, err } = await run('helm', args, { input: JSON.stringify(values) })
      expect(code, err).toBe(0)
      return out.toString().includes('To keep a day')
    }
    const remoteStorage = { url: 's3://b/p' }
    const settings = { 'remote.log.restore.point.retention.ms': '0' }
    const cases = [{}, { remoteStorage }, { remoteStorage, settings }]
    expect(await Promise.all(cases.map(isRecommended))).toEqual([false, true, false])
  })

  it('admits only the broker port, and brokers besides the listed peers', async () => {
    const ports = [{ port: 'broker' }]
    expect((await render())('NetworkPolicy').spec.ingress).toEqual([{ ports }])
    const peer = { namespaceSelector: { matchLabels: { team: 'a' } } }
    const { spec } = (await render({ networkPolicy: { from: [peer] } }))('NetworkPolicy')
    expect(spec.ingress).toEqual([{ ports, from: [{ podSelector: spec.podSelector }, peer] }])
  })

  it('opens, admits and scrapes the port of each process', async () => {
    const find = await render({
      ...TWO_PROCESSES,
      podMonitor: { enabled: true, endpoint: { interval: '5s' } },
    })
    const [{ args, ports }] = find('StatefulSet').spec.template.spec.containers
    expect(args).toContain('--processes=2')
    expect(ports).toEqual([
      { name: 'broker', containerPort: 9092 },
      { name: 'broker-2', containerPort: 9093 },
    ])
    expect(find('Service', 'log-millrace-headless').spec.ports.map(({ port }) => port)).toEqual([9092, 9093])
    expect(find('NetworkPolicy').spec.ingress).toEqual([
      { ports: [{ port: 'broker' }, { port: 'broker-2' }] },
    ])
    const endpoints = find('PodMonitor').spec.podMetricsEndpoints
    expect(endpoints).toMatchObject([
      { port: 'broker', interval: '5s' },
      { port: 'broker-2', interval: '5s' },
    ])
    expect(endpoints.map(({ relabelings }) => relabelings.at(-1).replacement)).toEqual([
      undefined,
      '${1}:9093',
    ])
  })

  it('runs each mirror as two pods that reach the brokers, and that no Service of the brokers selects', async () => {
    const main = {
      source: 'kafka:9093',
      sourceSecret: 'kafka',
      topics: ['^a$', 'b'],
      rate: 50_000_000,
      consistent: true,
    }
    const registry = { url: 'https://registry', existingSecret: 'login' }
    const peer = { namespaceSelector: { matchLabels: { team: 'a' } } }
    const find = await render({
      mirrors: { main: { ...main, registry }, 7: { source: 'other:9092', replicas: 0 } },
      ...{ auth: { enabled: true }, tls: { secretName: 'tls' }, networkPolicy: { from: [peer] } },
      podMonitor: { enabled: true, endpoint: { interval: '5s', basicAuth: { username: {} } } },
    })
    const name = 'log-millrace-mirror-main'
    const { replicas, template } = find('Deployment', name).spec
    const { labels } = template.metadata
    const [{ args, env }] = template.spec.containers
    expect([replicas, find('Deployment', 'log-millrace-mirror-7').spec.replicas]).toEqual([2, 0])
    expect(args.join(' ')).toContain(
      '--source-registry=https://registry --topic=^a$$ --topic=b --rate=50000000 --consistent',
    )
    expect(env.map(({ valueFrom }) => valueFrom.secretKeyRef.key)).toEqual(['user', 'password', 'token'])
    // Neither the cluster secret nor the brokers' private key.
    expect(
      template.spec.volumes.map(({ secret }) => [secret.secretName, secret.items?.map(({ key }) => key)]),
    ).toEqual([
      ['kafka', undefined],
      ['log-millrace', ['admin-password']],
      ['tls', ['ca.crt']],
    ])
    expect(labels).not.toMatchObject(find('Service').spec.selector)
    expect(labels).toMatchObject(find('NetworkPolicy').spec.ingress[0].from[1].podSelector.matchLabels)
    expect(find('NetworkPolicy', name).spec.ingress).toEqual([{ ports: [{ port: 'metrics' }], from: [peer] }])
    expect(find('PodMonitor', name).spec).toEqual({
      selector: { matchLabels: labels },
      podMetricsEndpoints: [
        {
          port: 'metrics',
          interval: '5s',
          relabelings: [{ targetLabel: 'job', replacement: 'mirror/data/log/main' }],
        },
      ],
    })
    for (const mirrors of [{ main: {} }, { Main: main }, { main: { ...main, topic: 'a' } }])
      await expect(render({ mirrors })).rejects.toThrow('schema')
  })

  it('forbids passwords without TLS on request', async () => {
    const auth = { enabled: true, requireTls: true }
    await expect(render({ auth })).rejects.toThrow('auth.requireTls')
    await render({ auth, tls: { secretName: 'tls' } })
  })

  it('passes settings on unchanged', async () => {
    const settings = {
      'log.retention.bytes': 10_000_000_000,
      'auto.create.topics.enable': false,
      'min.insync.replicas': 1,
      'broker.rack': 'a "$(b)"',
    }
    const { args } = (await render({ settings }))('StatefulSet').spec.template.spec.containers[0]
    expect(args.slice(-5)).toEqual([
      '--set=auto.create.topics.enable=false',
      '--set=broker.rack=a "$$(b)"',
      '--set=default.replication.factor=3',
      '--set=log.retention.bytes=10000000000',
      '--set=min.insync.replicas=1',
    ])
  })

  it.each([
    [{ replicas: 2 }, 'Cannot run fewer replicas than voters'],
    [{ tls: { clientAuth: 'required' } }, 'TLS is off'],
    [{ tls: { enabled: true } }, 'enabled'],
    [{ processes: 0 }, 'processes'],
    [{ processes: 2 }, 'Cannot run 2 processes within a memory limit of 4Gi: they can use 7828Mi'],
    [{ ...TWO_PROCESSES, port: PORT_MAX }, 'above 65535'],
    [{ settings: { 'node.id': 7 } }, 'Cannot set node.id'],
    [{ auth: { enabled: true }, podMonitor: { enabled: true } }, 'no credentials'],
  ])('rejects %j', async (values, message) => {
    await expect(render(values)).rejects.toThrow(message)
  })

  it('forms a cluster that takes writes throughout a rolling restart', async () => {
    const { pods, connect } = await install({})
    pods[0].start()
    await untilPasses(pods[0], 'liveness')
    expect(await pods[0].probe('startup')).toBe(false)
    await startAll(pods.slice(1))
    await untilPasses(pods[0], 'startup')
    const client = connect()
    await client.admin().createTopics([{ name: 'events' }])
    const producer = client.producer()
    for (const [index, pod] of [...pods.entries()].reverse()) {
      expect(await pod.process.kill('SIGTERM')).toEqual({ code: 0, signal: null })
      await producer.send({ topic: 'events', value: `without ${index}` })
      await startAll([pod])
      await untilPasses(pod, 'readiness')
    }
    expect(await readAll(client, 'events')).toEqual(['without 2', 'without 1', 'without 0'])
  })

  it('forms a cluster with TLS, SASL and ACLs, whose probes need no credentials', async () => {
    const secret = await tlsSecret()
    const values = { tls: { secretName: 'certificate' }, auth: { enabled: true } }
    const { pods, connect, password } = await install(values, { certificate: secret })
    await startAll(pods)
    const tls = { ca: secret['ca.crt'] }
    const client = connect({ tls, sasl: { mechanism: 'SCRAM-SHA-256', username: 'admin', password } })
    await client.admin().createTopics([{ name: 'events' }])
    await client.producer().send({ topic: 'events', value: 'secured' })
    expect(await readAll(client, 'events')).toEqual(['secured'])
    const stranger = connect({
      tls,
      sasl: { mechanism: 'SCRAM-SHA-256', username: 'admin', password: 'wrong' },
    })
    await expect(stranger.admin().describeCluster()).rejects.toMatchObject({
      code: 'SASL_AUTHENTICATION_FAILED',
    })
  })

  it('forms a secured cluster of pods with two processes, and probes both', async () => {
    const secret = await tlsSecret()
    const values = { ...TWO_PROCESSES, tls: { secretName: 'certificate' }, auth: { enabled: true } }
    const { pods, connect, password } = await install(values, { certificate: secret })
    // After SIGKILL the brokers would still be writing when their directories are removed.
    onTestFinished(() => Promise.all(pods.map((pod) => pod.process?.kill('SIGTERM'))))
    await startAll(pods)
    const sasl = { mechanism: 'SCRAM-SHA-256', username: 'admin', password }
    const client = connect({ tls: { ca: secret['ca.crt'] }, sasl })
    const brokerIds = async () =>
      (await client.admin().describeCluster()).brokers.filter(({ isFenced }) => !isFenced).map(({ id }) => id)
    await expect.poll(brokerIds, PATIENTLY).toEqual([0, 1, 2, 10_000, 10_001, 10_002])
    await client.admin().createTopics([{ name: 'events', partitions: 6 }])
    await client.producer().send({ topic: 'events', value: 'secured' })
    expect(await readAll(client, 'events')).toEqual(['secured'])

    const second = await pods[0].process.line((line) => line.includes('"brokers"'))
    process.kill(JSON.parse(second).brokers[1].pid, 'SIGTERM')
    await pods[0].process.errLine((line) => line.includes('will not be restarted'))
    expect([await pods[0].probe('readiness'), await pods[0].probe('liveness')]).toEqual([false, true])
    expect(await pods[0].process.kill('SIGTERM')).toEqual({ code: 0, signal: null })
    expect(await pods[0].probe('liveness')).toBe(false)
  })

  it('mirrors a secured source into a secured release', async () => {
    await using source = await startBroker({ secure: true })
    await source.client().producer().send({ topic: 'orders', value: 'pens' })
    const { ca, password: sourcePassword } = source.security
    const properties = [
      'security.protocol=SASL_SSL',
      'sasl.mechanism=SCRAM-SHA-256',
      'sasl.username=admin',
      `sasl.password=${sourcePassword}`,
      `ssl.truststore.certificates=${ca.replaceAll('\n', '\\n')}`,
    ]
    const main = {
      source: source.bootstrap,
      sourceSecret: 'source',
      topics: ['orders'],
      skip: ['users', 'acls'],
      rate: '50MiB',
    }
    const tls = await tlsSecret()
    const { pods, connect, password, find, secrets, variables } = await install(
      { replicas: 1, voters: 1, tls: { secretName: 'tls' }, auth: { enabled: true }, mirrors: { main } },
      { tls, source: { 'client.properties': properties.join('\n') } },
    )
    await startAll(pods)
    const deployment = JSON.stringify(find('Deployment', 'log-millrace-mirror-main'))
    const port = await reservePortRange(1)
    const mirror = new LoopbackPod(
      JSON.parse(deployment.replace(/\b9404\b/g, String(port))),
      1,
      secrets,
      variables,
    )
    mirror.start()
    onTestFinished(() => mirror.process.kill('SIGKILL'))
    await untilPasses(mirror, 'liveness')
    const target = connect({
      tls: { ca: tls['ca.crt'] },
      sasl: { mechanism: 'SCRAM-SHA-256', username: 'admin', password },
    })
    const scrape = async () => (await fetch(`http://${podAddress(1)}:${port}/metrics`)).text()
    await expect.poll(scrape, PATIENTLY).toContain('millrace_mirror_copied_records_total{mirror="main"} 1')
    expect(await readAll(target, 'orders')).toEqual(['pens'])
  })

  it('probes a single broker that requires client certificates', async () => {
    const values = { replicas: 1, voters: 1, tls: { secretName: 'certificate', clientAuth: 'required' } }
    const { pods } = await install(values, { certificate: await tlsSecret() })
    expect(await pods[0].probe('liveness')).toBe(false)
    await startAll(pods)
    expect(await pods[0].probe('liveness')).toBe(true)
  })
})
