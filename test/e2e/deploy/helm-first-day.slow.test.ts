/** What the Helm chart renders for listeners, outside access, racks, certificates, probes and `apply`. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { parse } from 'yaml'
import { flagsOf } from '../../../src/broker/config/broker-config.ts'
import { loadBrokerConfig } from '../../../src/index.ts'
import { findSamples } from '../../support/markdown.ts'
import { skipUnless } from '../../support/programs.ts'
import { REPOSITORY } from '../../support/repository.ts'
import { expand, POD_DOMAIN, render, renderPod, SECOND_PORT, TWO_PROCESSES } from './chart.ts'
import { tool } from './support.ts'

const DEFAULT_PORT = 9092
const PROBE_PORT = 8099
const TLS = { tls: { secretName: 'tls' } }
const BOTH_LISTENERS = {
  ...TLS,
  auth: { enabled: true, anonymousAccess: 'full' },
  listeners: { default: { tls: false, auth: false }, secure: { port: SECOND_PORT } },
}
const OPEN = { tls: false, auth: false }
const outside = (external: object, tls = false) => ({
  listeners: { outside: { ...OPEN, tls, port: SECOND_PORT, external } },
})

async function configOf(values: object) {
  const [broker] = (await renderPod(values)).containers
  const { words } = expand(broker, { POD_NAME: 'log-millrace-1', POD_INDEX: '1' })
  const settings = words.flatMap((word) =>
    word.startsWith('--set=') ? [/=(.*?)=(.*)/.exec(word).slice(1)] : [],
  )
  return loadBrokerConfig({ flags: flagsOf(Object.fromEntries(settings)) })
}

skipUnless(tool('helm', 'version'))('the Helm chart', () => {
  it('renders every values file of the manual into settings that a broker accepts', async () => {
    const page = readFileSync(join(REPOSITORY, 'docs/operations/kubernetes.md'), 'utf8')
    const samples = findSamples(page).filter(({ language }) => language === 'yaml')
    expect(samples.length).toBeGreaterThan(3)
    for (const { text } of samples) expect((await configOf(parse(text))).nodeId).toBe(1)
  })

  it('keeps a new pod unready until DNS caches have its address', async () => {
    const cases = [
      {},
      { dnsCacheSeconds: 60 },
      { dnsCacheSeconds: null },
      { dnsCacheSeconds: 0 },
      { voters: 1 },
    ]
    const pods = await Promise.all(cases.map(renderPod))
    const delays = pods.map(({ containers }) => containers[0].readinessProbe.initialDelaySeconds)
    expect(delays).toEqual([35, 65, 35, undefined, undefined])
  })

  it.each([
    ['several processes', TWO_PROCESSES, 8099],
    ['client certificates', { tls: { secretName: 'tls', clientAuth: 'required' } }, 8099],
    ['listeners on its port', { ...TWO_PROCESSES, port: PROBE_PORT }, 8101],
  ])('starts no process for a probe with %s', async (_, values, port) => {
    const probes = { liveness: { timeoutSeconds: 30 }, startup: { periodSeconds: 60 } }
    const [broker] = (await renderPod({ ...values, probes })).containers
    expect(broker).toMatchObject({
      startupProbe: { httpGet: { path: '/syncz', port, scheme: 'HTTP' }, failureThreshold: 1440 },
      readinessProbe: { httpGet: { path: '/readyz', port } },
      livenessProbe: { httpGet: { path: '/healthz', port }, timeoutSeconds: 30, periodSeconds: 10 },
    })
    expect(broker.env).toContainEqual({ name: 'MILLRACE_PROBE_PORT', value: String(port) })
  })

  it('asks the probe port whether a single process lives, because a failed disk closes the listeners', async () => {
    const [broker] = (await renderPod({})).containers
    expect(broker.livenessProbe.httpGet).toEqual({ path: '/healthz', port: PROBE_PORT, scheme: 'HTTP' })
    expect(broker.readinessProbe.httpGet.port).toBe('broker')
    expect(broker.env).toContainEqual({ name: 'MILLRACE_PROBE_PORT', value: String(PROBE_PORT) })
  })

  it('probes with a command if probes.port is 0', async () => {
    const [broker] = (await renderPod({ ...TWO_PROCESSES, probes: { port: 0 } })).containers
    expect(broker.readinessProbe.exec.command.at(-1)).toContain(
      '{ length: 2 }, (_, index) => ask(9092 + index)',
    )
  })

  it('secures a release in steps, each of which keeps the listener that the previous pods dial', async () => {
    const second = { ...BOTH_LISTENERS, interBrokerListener: 'secure' }
    const listeners = { ...second.listeners, default: { enabled: false } }
    const steps = await Promise.all(
      [{}, BOTH_LISTENERS, second, { ...second, listeners, auth: { enabled: true } }].map(configOf),
    )
    expect(
      steps.map((config) => [
        config.listeners.map(({ name, port, securityProtocol }) => `${name} ${port} ${securityProtocol}`),
        `${config.peerListener.name} ${config.quorumVoters[0].port}`,
        config.given.get('super.users'),
      ]),
    ).toEqual([
      [['PLAINTEXT 9092 undefined'], 'PLAINTEXT 9092', undefined],
      [['PLAINTEXT 9092 undefined', 'SECURE 9094 SASL_SSL'], 'PLAINTEXT 9092', 'User:admin;User:ANONYMOUS'],
      [['PLAINTEXT 9092 undefined', 'SECURE 9094 SASL_SSL'], 'SECURE 9094', 'User:admin;User:ANONYMOUS'],
      [['SECURE 9094 SASL_SSL'], 'SECURE 9094', 'User:admin'],
    ])
    const unencrypted = expect.stringContaining('Traffic between nodes is not encrypted')
    expect(steps.map(({ warnings }) => warnings)).toEqual([[], [unencrypted], [], []])
  })

  it('keeps anonymous access beside the super users of the settings', async () => {
    const { given } = await configOf({ ...BOTH_LISTENERS, settings: { 'super.users': 'User:root' } })
    expect(given.get('super.users')).toBe('User:root;User:ANONYMOUS')
  })

  it('gives each process of each pod a node port, and restarts no pod for another replica', async () => {
    const values = { ...TWO_PROCESSES, ...outside({ type: 'NodePort', nodePort: 30_100 }) }
    const find = await render({ ...values, replicas: 4, networkPolicy: { from: [{ podSelector: {} }] } })
    const specOf = (suffix) => find('Service', `log-millrace-outside${suffix}`).spec
    const nodePorts = ['', '-0', '-3'].map((suffix) => specOf(suffix).ports.map(({ nodePort }) => nodePort))
    expect(nodePorts).toEqual([[30_100], [30_101, 30_102], [30_107, 30_108]])
    expect(specOf('-3')).toMatchObject({
      publishNotReadyAddresses: true,
      selector: { 'statefulset.kubernetes.io/pod-name': 'log-millrace-3' },
    })
    expect(find('NetworkPolicy').spec.ingress[1]).toEqual({
      ports: [{ port: 'outside' }, { port: 'outside-2' }],
    })
    expect(find('StatefulSet').spec.template.spec).toEqual(await renderPod(values))
  })

  it.each([
    [{}, []],
    [outside({ type: 'NodePort', nodePort: 30_100 }), []],
    [outside({ type: 'LoadBalancer', host: 'b{pod}.example.com' }), []],
    [outside({ type: 'LoadBalancer' }), ['services']],
    [outside({ type: 'NodePort', nodeAddressType: 'ExternalIP' }), ['services', 'nodes']],
    [{ rack: { nodeLabel: 'zone' } }, ['nodes']],
  ])('grants only what the pods read: %j', async (values, resources) => {
    const find = await render(values)
    const roles = [find('Role'), find('ClusterRole', 'log-millrace.data')]
    expect(roles.flatMap((role) => role?.rules[0].resources ?? [])).toEqual(resources)
    const { serviceAccountName, containers } = find('StatefulSet').spec.template.spec
    expect(serviceAccountName).toBe(find('ServiceAccount')?.metadata.name)
    expect(serviceAccountName !== undefined).toBe(resources.length > 0)
    expect(containers[0].volumeMounts.map(({ name }) => name)).not.toContain('kubernetes-api')
  })

  it('asks cert-manager for every name that clients use', async () => {
    const certManager = { issuerRef: { name: 'ca' }, dnsNames: ['log.example.com'] }
    const find = await render({
      tls: { certManager },
      ...outside({ type: 'LoadBalancer', host: 'b{pod}.example.com' }, true),
    })
    const { spec } = find('Certificate')
    const names = [
      'log-millrace.data.svc.cluster.local',
      `*.${POD_DOMAIN}`,
      'b2.example.com',
      'log.example.com',
    ]
    expect(spec.dnsNames).toEqual(expect.arrayContaining(names))
    expect(find('StatefulSet').spec.template.spec.volumes[0].secret.secretName).toBe(spec.secretName)
  })

  it('adds labels and options, but changes no selector and no immutable field', async () => {
    const stolen = { 'app.kubernetes.io/name': 'other' }
    const find = await render({
      commonLabels: { team: 'a', ...stolen },
      podLabels: { tier: 'log', ...stolen },
      listeners: { default: OPEN },
      initContainers: [{ name: 'first' }],
      extraContainers: [{ name: 'beside' }],
      service: {
        type: 'NodePort',
        annotations: { a: 'b' },
        spec: { sessionAffinity: 'ClientIP', selector: { a: 'b' } },
      },
    })
    const { template, ...fixed } = find('StatefulSet').spec
    expect({ ...(await render())('StatefulSet').spec, template: undefined }).toEqual(fixed)
    // The API server adds these two, so Argo CD's server-side diff needs them.
    expect(fixed.volumeClaimTemplates).toMatchObject([{ apiVersion: 'v1', kind: 'PersistentVolumeClaim' }])
    expect(template.metadata.labels).toEqual({ ...fixed.selector.matchLabels, team: 'a', tier: 'log' })
    const { initContainers, containers } = template.spec
    expect([...initContainers, ...containers].map(({ name }) => name)).toEqual(['first', 'broker', 'beside'])
    expect(find('Service')).toMatchObject({
      metadata: { labels: { team: 'a' }, annotations: { a: 'b' } },
      spec: { type: 'NodePort', sessionAffinity: 'ClientIP' },
    })
    expect(find('Service').spec.selector).toEqual(fixed.selector.matchLabels)
  })

  it('applies the given lists, with passwords from Secrets, and restarts no pod for them', async () => {
    const topics = [{ name: 'orders', configs: { 'retention.ms': 31_536_000_000 } }]
    const apply = { topics, users: [{ name: 'alice', passwordSecret: { name: 'logins' } }], prune: true }
    const secured = { ...TLS, auth: { enabled: true } }
    const find = await render({ ...secured, apply })
    const text = find('ConfigMap', 'log-millrace-apply').data['cluster.yaml']
    const [{ args, env }] = find('Job', 'log-millrace-apply').spec.template.spec.containers
    expect(parse(text)).toEqual({ topics, users: [{ name: 'alice', passwordEnv: env[1].name }] })
    expect(text).toContain('31536000000')
    expect(env[1].valueFrom.secretKeyRef).toEqual({ name: 'logins', key: 'password' })
    expect(args).toEqual(expect.arrayContaining(['--prune', '--username=admin']))
    expect(args).not.toContain('--shorten-retention')
    expect(find('StatefulSet').spec.template.spec).toEqual(await renderPod(secured))
    expect((await render())('Job', 'log-millrace-apply')).toBeUndefined()
  })

  it('lets the check start although the same upgrade creates what the brokers refer to', async () => {
    const find = await render({
      ...TLS,
      serviceAccountName: 'new',
      extraEnv: [{ name: 'A', valueFrom: { secretKeyRef: { name: 'new', key: 'a' } } }],
      extraVolumes: [
        { name: 'file', configMap: { name: 'new' } },
        { name: 'disk', persistentVolumeClaim: { claimName: 'exclusive' } },
      ],
      extraVolumeMounts: ['file', 'disk'].map((name) => ({ name, mountPath: `/${name}` })),
    })
    const { containers, volumes, serviceAccountName } = find('Job', 'log-millrace-check').spec.template.spec
    expect(containers[0].env.at(-1).valueFrom.secretKeyRef.optional).toBe(true)
    expect(volumes).toMatchObject([{ secret: { optional: true } }, { configMap: { optional: true } }])
    expect(containers[0].volumeMounts.map(({ name }) => name)).toEqual(['tls', 'file'])
    expect(serviceAccountName).toBeUndefined()
    expect(JSON.stringify(find('StatefulSet'))).not.toContain('optional')
  })

  it.each([
    [{ listeners: { a: { port: DEFAULT_PORT } } }, 'listener default has one of its ports'],
    [{ ...TWO_PROCESSES, listeners: { a: { port: DEFAULT_PORT + 1 } } }, 'Each needs 2'],
    [{ listeners: { a: { port: SECOND_PORT, tls: true } } }, 'there is no certificate'],
    [{ listeners: { a: { port: SECOND_PORT, auth: true } } }, 'there are no users'],
    [{ listeners: { default: { enabled: false } } }, 'Cannot connect the brokers through listener default'],
    [{ ...outside({ type: 'NodePort' }), interBrokerListener: 'outside' }, 'missing, disabled or external'],
    [{ ...BOTH_LISTENERS, auth: { enabled: true } }, 'Set auth.anonymousAccess'],
    [
      {
        ...BOTH_LISTENERS,
        listeners: { a: { port: SECOND_PORT, auth: false, external: { type: 'NodePort' } } },
      },
      'its clients would be super users',
    ],
    [{ ...TWO_PROCESSES, ...outside({ type: 'NodePort' }) }, 'Set its nodePort'],
    [outside({ type: 'LoadBalancer', host: 'log.example.com' }), 'Put {pod} in the host'],
    [{ rack: { nodeLabel: 'zone' }, settings: { 'broker.rack': 'a' } }, 'Cannot set broker.rack'],
    [{ apply: { users: [{ name: 'a', password: 'b' }] } }, 'Name its Secret in passwordSecret'],
    [
      { ...TLS, auth: { enabled: true }, apply: { users: [{ name: 'admin' }] } },
      'Cannot declare the user admin',
    ],
    [{ ...BOTH_LISTENERS, service: { type: 'LoadBalancer' } }, 'to the outside by service.type'],
    [
      { tls: { certManager: { issuerRef: { name: 'ca' } } }, ...outside({ type: 'NodePort' }, true) },
      'its addresses are not known yet',
    ],
    [
      {
        listeners: {
          a: { ...OPEN, port: SECOND_PORT, external: { type: 'NodePort', nodePort: 30_200 } },
          b: { ...OPEN, port: SECOND_PORT + 1, external: { type: 'NodePort', nodePort: 30_203 } },
        },
      },
      'has one of its node ports',
    ],
  ])('rejects %j', async (values, message) => {
    await expect(render(values)).rejects.toThrow(message)
  })
})
