/** What a user of the chart needs on the first day: the manual's first command, listeners, outside access and certificates. */
import { X509Certificate } from 'node:crypto'
import { afterAll, expect, it, onTestFinished, vi } from 'vitest'
import { run } from '../../support/child-process.ts'
import { Ledger } from './ledger.ts'
import { QUICK, Release, SECURED } from './release.ts'
import { useRelease } from './steps.ts'
import { describeOn, NODE_IP, NODE_SCRIPT, PATIENTLY, sampleWith } from './test-node.ts'

const SINGLE = { ...QUICK, replicas: 1, voters: 1 }
const SECURE_PORT = 9094
const BALANCED_PORT = 9098
const NODE_PORT = 30_100
/** Within LOAD_BALANCER_RANGE of node/common.sh. */
const balancerAddress = (index: number) => `198.18.3.${10 + index}`

describeOn('kubernetes', 'The manual’s first commands', () => {
  let release: Release
  useRelease('data', (prepared) => (release = prepared))

  it('give a healthy cluster on two cores', async () => {
    expect(await release.follow(sampleWith('kubernetes.md', 'auth.enabled=false'))).toMatch(/^healthy/m)
    const pods = (await release.get('pods')).items
    const millicores = pods.map(({ spec }) => /^(\d+)m$/.exec(spec.containers[0].resources.requests.cpu)[1])
    expect(millicores.reduce((sum, each) => sum + Number(each), 0)).toBeLessThan(2000)
  })
})

describeOn('kubernetes', 'A running plain release', () => {
  let release: Release
  let plain: Ledger
  let secure: Ledger
  useRelease('securing', (prepared) => (release = prepared))
  afterAll(() => [plain, secure].forEach((ledger) => ledger?.abandon()))

  it('gets a listener with TLS and logins, while its clients go on', async () => {
    await release.install(QUICK)
    plain = await Ledger.start(await release.clientConfig())
    await release.createCertificate()
    await release.upgrade({
      ...SECURED,
      auth: { enabled: true, anonymousAccess: 'full' },
      listeners: { default: { tls: false, auth: false }, secure: { port: SECURE_PORT } },
      // Only the new pods can store it.
      apply: { acls: [{ user: 'shop', topic: 'orders', operations: 'read' }] },
    })
    expect(await release.kubectl('logs job/millrace-apply --container apply')).toContain('Made 1 change')
    const config = { 'bootstrap.servers': `${release.host}:${SECURE_PORT}`, ...(await release.login()) }
    secure = await Ledger.start(config, { topic: 'secure' })
    await plain.untilFlowing()
  })

  it('cannot close the listener that its brokers still use', async () => {
    const values = { interBrokerListener: 'secure', listeners: { default: { enabled: false } } }
    expect(await release.expectRejection(values)).toContain('Cannot close port 9092')
  })

  it('moves its brokers to the new listener', async () => {
    await release.upgrade({ interBrokerListener: 'secure' })
    await plain.untilFlowing()
    await plain.verify()
  })

  it('closes the plain listener', async () => {
    await release.upgrade({ listeners: { default: { enabled: false } }, auth: { anonymousAccess: null } })
    await vi.waitFor(() => release.millrace('cluster health', SECURE_PORT), PATIENTLY)
    const { podIP } = (await release.get('pod/millrace-0')).status
    expect((await release.shell.attempt(`exec 3<>/dev/tcp/${podIP}/9092`)).err).toContain('refused')
    await secure.untilFlowing()
    await secure.verify()
  })
})

describeOn('kubernetes', 'A secured release with outside listeners', () => {
  let release: Release
  useRelease('outside', (prepared) => (release = prepared))

  /** Plays the cloud's part. kube-proxy then forwards the addresses. */
  async function assignLoadBalancers() {
    for (const [index, suffix] of ['-0', '-1', '-2', ''].entries()) {
      const patch = JSON.stringify({
        status: { loadBalancer: { ingress: [{ ip: balancerAddress(index) }] } },
      })
      const args = `patch service millrace-balanced${suffix} --subresource status --patch '${patch}'`
      await vi.waitFor(() => release.kubectl(args), PATIENTLY)
    }
  }

  it('is installed with labels, an init container and Service options', async () => {
    await release.createCertificate([NODE_IP, ...[0, 1, 2, 3].map(balancerAddress)])
    const securityContext = { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } }
    const image = 'localhost/millrace:checkout'
    const values = {
      ...QUICK,
      ...SECURED,
      listeners: {
        ports: { port: SECURE_PORT, external: { type: 'NodePort', nodePort: NODE_PORT } },
        balanced: { port: BALANCED_PORT, external: { type: 'LoadBalancer' } },
      },
      rack: { nodeLabel: 'topology.kubernetes.io/zone' },
      commonLabels: { team: 'payments' },
      podLabels: { tier: 'log' },
      initContainers: [{ name: 'greet', image, command: ['echo', 'hello'], securityContext }],
      service: { annotations: { owner: 'payments' }, spec: { sessionAffinity: 'ClientIP' } },
    }
    await Promise.all([release.install(values), assignLoadBalancers()])

    expect((await release.get('pods --selector team=payments,tier=log')).items).toHaveLength(3)
    expect(await release.kubectl('logs millrace-0 --container greet')).toBe('hello')
    expect(await release.get('service/millrace')).toMatchObject({
      metadata: { labels: { team: 'payments' }, annotations: { owner: 'payments' } },
      spec: { sessionAffinity: 'ClientIP' },
    })
  })

  it('takes its racks from the node’s label', async () => {
    expect((await release.brokers()).map(({ rack }) => rack)).toEqual(['zone-a', 'zone-a', 'zone-a'])
  })

  it('has a neighbour that can neither resolve its names nor reach its pods', async () => {
    const { podIP } = (await release.get('pod/millrace-0')).status
    const succeeds = async (where, script) =>
      (await run('bash', [NODE_SCRIPT, where, 'bash', '-c', script])).code === 0
    for (const script of [`getent hosts ${release.host}`, `exec 3<>/dev/tcp/${podIP}/9092`])
      expect([await succeeds('run', script), await succeeds('outside', script)], script).toEqual([
        true,
        false,
      ])
  })

  it.each([
    ['node ports', `${NODE_IP}:${NODE_PORT}`, (pod) => `${NODE_IP}:${NODE_PORT + 1 + pod}`],
    [
      'load balancers',
      `${balancerAddress(3)}:${BALANCED_PORT}`,
      (pod) => `${balancerAddress(pod)}:${BALANCED_PORT}`,
    ],
  ])('serves that neighbour by %s, through a restart', async (name, bootstrap, addressOf) => {
    const config = { 'bootstrap.servers': bootstrap, ...(await release.login()) }
    const ledger = await Ledger.start(config, { topic: name.replace(' ', '-'), isOutside: true })
    onTestFinished(() => ledger.abandon())
    expect(ledger.addresses).toEqual([0, 1, 2].map(addressOf))
    await ledger.during(`${name}, one pod deleted`, async () => {
      await release.kubectl('delete pod millrace-1')
      await release.untilHealthy()
    })
    await ledger.verify()
  })

  it('gets its topics and users from the values', async () => {
    await release.kubectl('create secret generic alice --from-literal password=for-this-test')
    await release.upgrade({
      apply: {
        topics: [{ name: 'orders', partitions: 6 }],
        users: [{ name: 'alice', passwordSecret: { name: 'alice', key: 'password' } }],
      },
    })
    expect(await release.millrace('topic list')).toContain('orders')
    const login = `-b ${release.host}:9092 --tls-ca /etc/millrace/tls/ca.crt --username alice`
    const command = `env MILLRACE_PASSWORD=for-this-test millrace topic list ${login}`
    expect(await release.kubectl(`exec millrace-0 -- ${command}`)).not.toContain('orders')
  })
})

describeOn('cert-manager', 'A release with a certificate from cert-manager', () => {
  let release: Release
  useRelease('issued', (prepared) => (release = prepared))

  const create = (kind, name, spec) =>
    release.create({ apiVersion: 'cert-manager.io/v1', kind, metadata: { name }, spec })

  it('serves a client that checks its names, and takes a renewed certificate without a restart', async () => {
    await create('Issuer', 'self', { selfSigned: {} })
    const authority = { isCA: true, commonName: 'test', secretName: 'authority', issuerRef: { name: 'self' } }
    await create('Certificate', 'authority', authority)
    await release.kubectl('wait --for condition=Ready certificate/authority --timeout 5m')
    await create('Issuer', 'authority', { ca: { secretName: 'authority' } })
    const certManager = { issuerRef: { name: 'authority', kind: 'Issuer' } }
    await release.install({ ...QUICK, tls: { certManager }, auth: { enabled: true } })
    const address = `${release.host}:9092`
    const ledger = await Ledger.start({
      'bootstrap.servers': address,
      ...(await release.login('millrace-tls')),
    })
    onTestFinished(() => ledger.abandon())

    const pods = await release.pods()
    const served = async (pod) => {
      const host = `${pod}.millrace-headless.issued.svc.cluster.local`
      return new X509Certificate(await release.shell.succeed(`openssl s_client ${host}:9092`)).serialNumber
    }
    const first = await served('millrace-0')
    await release.kubectl('delete secret millrace-tls')
    for (const { name } of pods) await expect.poll(() => served(name), PATIENTLY).not.toBe(first)
    expect(await release.pods()).toEqual(pods)
    await ledger.verify()
  })
})

describeOn('kubernetes', 'A secured release with a mirror', () => {
  let release: Release
  useRelease('mirror', (prepared) => (release = prepared))

  it('copies a secured source', async () => {
    const source = await Release.prepare('mirror-source')
    onTestFinished(() => source.remove())
    await Promise.all([source.createCertificate(), release.createCertificate()])
    await source.install({ ...SINGLE, ...SECURED })
    await source.millrace('topic create orders')
    await source.millrace('produce orders <<< pens')
    const login = await source.login()
    const properties = [
      ...['security.protocol', 'sasl.mechanism', 'sasl.username', 'sasl.password'].map(
        (key) => `${key}=${login[key]}`,
      ),
      `ssl.truststore.certificates=${String(login['ssl.ca.pem']).replaceAll('\n', '\\n')}`,
    ]
    const stringData = { 'client.properties': properties.join('\n') }
    await release.create({ apiVersion: 'v1', kind: 'Secret', metadata: { name: 'source' }, stringData })
    const main = {
      source: `${source.host}:9092`,
      sourceSecret: 'source',
      topics: ['orders'],
      skip: ['users', 'acls'],
    }

    await release.install({
      ...SINGLE,
      ...SECURED,
      mirrors: { main: { ...main, replicas: 1, resources: QUICK.resources } },
    })

    await release.kubectl('rollout status deployment/millrace-mirror-main --timeout 5m')
    await expect.poll(() => release.millrace('consume orders --exit-at-end'), PATIENTLY).toBe('pens')
    const [{ status }] = (await release.get('pods --selector app.kubernetes.io/name=millrace-mirror')).items
    await expect
      .poll(() => release.shell.succeed(`curl -sS http://${status.podIP}:9404/metrics`), PATIENTLY)
      .toContain('millrace_mirror_copied_records_total{mirror="main"} 1')
  })
})
