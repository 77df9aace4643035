/** What the Helm chart renders. The job `kubernetes` runs it. */
import { expect, it } from 'vitest'
import { brokerTable, flagsOf } from '../../../src/broker/config/broker-config.ts'
import { loadBrokerConfig } from '../../../src/index.ts'
import { run } from '../../support/child-process.ts'
import { skipUnless } from '../../support/programs.ts'
import { CHART, expand, render, renderPod, SECOND_PORT, TWO_PROCESSES } from './chart.ts'
import { tool } from './support.ts'

const PORT_MAX = 65_535

skipUnless(tool('helm', 'version'))('the Helm chart', () => {
  it('passes helm lint', async () => {
    const { code, out } = await run('helm', [
      'lint',
      '--strict',
      '--kube-version',
      '1.30.0',
      '--set=auth.enabled=false',
      CHART,
    ])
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

  it('turns the HTTP gateway on, for listed topics', async () => {
    const argsOf = async (values) =>
      (await render(values))('StatefulSet').spec.template.spec.containers[0].args
    await expect(argsOf({ httpGateway: { enabled: true } })).rejects.toThrow('no topics are listed')
    const settings = { 'http.gateway.post.topics': 'hooks' }
    expect(await argsOf({ httpGateway: { enabled: true }, settings })).toContain(
      '--set=http.gateway.enable=true',
    )
    expect((await argsOf({})).join()).not.toContain('gateway')
  })

  it('admits only the broker port, and brokers and Jobs besides the listed peers', async () => {
    const ports = [{ port: 'broker' }]
    expect((await render())('NetworkPolicy').spec.ingress).toEqual([{ ports }])
    const peer = { namespaceSelector: { matchLabels: { team: 'a' } } }
    const { spec } = (await render({ networkPolicy: { from: [peer] } }))('NetworkPolicy')
    const job = (await render())('Job', 'log-millrace-check').spec.template.metadata.labels
    const from = [{ podSelector: spec.podSelector }, { podSelector: { matchLabels: job } }, peer]
    expect(spec.ingress).toEqual([{ ports, from }])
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

  const outside = (written = {}) => ({
    listeners: { outside: { port: SECOND_PORT, external: { type: 'LoadBalancer' }, ...written } },
  })
  const tls = { secretName: 'tls' }
  const auth = { enabled: true }

  it.each([
    [{ auth: { enabled: undefined } }, 'auth.enabled is not set'],
    [{ auth }, 'listeners.default.tls=false'],
    [outside(), 'listeners.outside.auth=false'],
    [{ tls, ...outside() }, 'listeners.outside.auth=false'],
    [outside({ auth: false }), 'listeners.outside.tls=false'],
    [{ service: { type: 'LoadBalancer' } }, 'listeners.default.auth=false'],
    [{ service: { spec: { externalIPs: ['192.0.2.1'] } } }, 'listeners.default.auth=false'],
    [{ service: { type: null, spec: { type: 'NodePort' } } }, 'listeners.default.auth=false'],
  ])('refuses an open listener that is not written out: %j', async (values, message) => {
    await expect(render(values)).rejects.toThrow(message)
  })

  it.each([
    {},
    { auth, tls, ...outside() },
    outside({ auth: false, tls: false }),
    { auth, listeners: { default: { tls: false } } },
    { tls: { ...tls, clientAuth: 'required' } },
    { tls, auth: { ...auth, anonymousAccess: 'acls' }, listeners: { default: { tls: false, auth: false } } },
    {
      tls,
      auth: { ...auth, anonymousAccess: 'acls' },
      listeners: { default: { auth: false }, more: { port: SECOND_PORT, tls: false } },
    },
  ])('renders settings that a broker does not refuse: %j', async (values) => {
    const [container] = (await renderPod(values)).containers
    const given = { POD_NAME: 'log-0', POD_INDEX: '0', ADMIN_PASSWORD: 'a password' }
    const { words, variables } = expand(container, given)
    const flags = words.flatMap((word) =>
      word.startsWith('--set=') ? [/^--set=(.*?)=(.*)$/.exec(word).slice(1)] : [],
    )
    const sources = {
      flags: flagsOf(Object.fromEntries(flags)),
      environment: new Map(Object.entries(variables)),
    }
    expect(loadBrokerConfig({ ...sources, checksRefusals: true }).warnings.join()).not.toMatch(
      /no listener uses/,
    )
  })

  it('refuses every secret in settings, which would appear in the pod', async () => {
    const isPublic = /certificate|\.id$/
    const secrets = brokerTable.definitions.filter(
      ({ name, isSensitive }) => isSensitive && !isPublic.test(name),
    )
    for (const name of [...secrets.map((each) => each.name), 'listener.name.a.plain.sasl.jaas.config'])
      await expect(render({ settings: { [name]: 'hunter2' } }), name).rejects.toThrow(
        `Cannot set ${name} in settings`,
      )
    await render({ settings: { 'cluster.secret.accepted': 'none' } })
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
    [
      { auth: { enabled: true }, tls: { secretName: 'tls' }, podMonitor: { enabled: true } },
      'no credentials',
    ],
  ])('rejects %j', async (values, message) => {
    await expect(render(values)).rejects.toThrow(message)
  })
})
