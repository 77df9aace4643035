/** Helm installs and upgrades the chart against a real API server on loopback. There is no kubelet, so pods are admitted but do not run. */
import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { symlinkSync, writeFileSync } from 'node:fs'
import { request } from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { beforeAll, expect, it, vi } from 'vitest'
import { PACKAGE_VERSION } from '../../../src/base/build-info.ts'
import { createAuthority, issueCertificate } from '../../../src/env/node/tls/local-ca.ts'
import { LineProcess, run } from '../../support/child-process.ts'
import { reservePorts } from '../../support/free-ports.ts'
import { extractRelease, LAST_RELEASE, RELEASES } from '../../support/previous-release.ts'
import { skipUnless } from '../../support/programs.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { allOf, DEPLOY, PATIENTLY, tool, upgradeCommands } from './support.ts'

const CHART = join(DEPLOY, 'helm/millrace')
const NODE_OPTIONS = { name: 'NODE_OPTIONS', value: '--max-old-space-size=2048' }
const TOOLS = [tool('helm', 'version'), tool('etcd'), tool('kube-apiserver'), tool('kube-controller-manager')]

const flagsOf = (options) => Object.entries(options).map(([name, value]) => `--${name}=${value}`)

async function startKubernetes() {
  const directory = temporaryDirectory('kubernetes')
  const fileOf = (name, content) => {
    writeFileSync(join(directory, name), content)
    return join(directory, name)
  }
  const [etcd, peer, server] = (await reservePorts(3)).map((port) => `//127.0.0.1:${port}`)
  new LineProcess(
    'etcd',
    flagsOf({
      'data-dir': join(directory, 'etcd'),
      'listen-client-urls': `http:${etcd}`,
      'advertise-client-urls': `http:${etcd}`,
      'listen-peer-urls': `http:${peer}`,
      'initial-advertise-peer-urls': `http:${peer}`,
      'initial-cluster': `default=http:${peer}`,
    }),
  )
  const authority = await createAuthority()
  const { cert, key } = await issueCertificate(authority, 'CN=kubernetes', { hosts: ['127.0.0.1'] })
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
  const signingKey = fileOf('signing.key', privateKey.export({ type: 'pkcs1', format: 'pem' }))
  const token = randomUUID()
  new LineProcess(
    'kube-apiserver',
    flagsOf({
      'etcd-servers': `http:${etcd}`,
      'bind-address': '127.0.0.1',
      'advertise-address': '127.0.0.1',
      'endpoint-reconciler-type': 'none',
      'secure-port': server.split(':')[1],
      'tls-cert-file': fileOf('server.crt', cert),
      'tls-private-key-file': fileOf('server.key', key),
      'token-auth-file': fileOf('tokens.csv', `${token},admin,admin,system:masters\n`),
      'service-account-issuer': `https:${server}`,
      'service-account-key-file': signingKey,
      'service-account-signing-key-file': signingKey,
      'service-cluster-ip-range': '198.18.0.0/24',
    }),
  )
  const call = (path, body) =>
    new Promise((resolve, reject) => {
      const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
      request(
        `https:${server}${path}`,
        { method: body ? 'POST' : 'GET', headers, ca: authority.cert },
        (response) => resolve(text(response)),
      )
        .on('error', reject)
        .end(body && JSON.stringify(body))
    })
  await vi.waitFor(async () => expect(await call('/readyz')).toBe('ok'), { interval: 500, timeout: 180_000 })
  const kubeconfig = fileOf(
    'kubeconfig',
    JSON.stringify({
      apiVersion: 'v1',
      kind: 'Config',
      clusters: [
        {
          name: 'test',
          cluster: { server: `https:${server}`, 'certificate-authority': fileOf('ca.crt', authority.cert) },
        },
      ],
      users: [{ name: 'test', user: { token } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
      'current-context': 'test',
    }),
  )
  const controllers = 'statefulset,serviceaccount,disruption'
  new LineProcess(
    'kube-controller-manager',
    flagsOf({ kubeconfig, controllers, 'secure-port': 0, 'leader-elect': false }),
  )

  let serial = 0
  /** A new namespace that enforces the strictest Pod Security standard. */
  return async () => {
    const name = `data-${serial++}`
    await call('/api/v1/namespaces', {
      metadata: { name, labels: { 'pod-security.kubernetes.io/enforce': 'restricted' } },
    })
    const get = async (path, group = 'api/v1') =>
      JSON.parse(await call(`/${group}/namespaces/${name}/${path}`))
    const helm = (args, values = {}) =>
      run('helm', [...args, '--kubeconfig', kubeconfig, '--namespace', name, '--values', '-'], {
        input: JSON.stringify(values),
        env: { HELM_CACHE_HOME: directory, KUBECACHEDIR: directory },
      })
    /** Runs the `helm` lines of a script that is written for the namespace `data`. */
    const runHelmLines = (script) => {
      const lines = script.split('\n').filter((line) => line.startsWith('helm '))
      const cwd = temporaryDirectory('clone')
      symlinkSync(DEPLOY, join(cwd, 'deploy'))
      return run('bash', ['-ec', lines.join('\n').replaceAll(' data ', ` ${name} `)], {
        cwd,
        env: { KUBECONFIG: kubeconfig, HELM_CACHE_HOME: directory, KUBECACHEDIR: directory },
      })
    }
    return { get, helm, runHelmLines }
  }
}

skipUnless(allOf(TOOLS))('Against an API server, the Helm chart', () => {
  let createNamespace
  beforeAll(async () => {
    createNamespace = await startKubernetes()
  }, 600_000)

  const expectSuccess = ({ code, err }) => expect(code, err).toBe(0)

  it('installs pods that the restricted standard admits', async () => {
    const { get, helm } = await createNamespace()
    expectSuccess(await helm(['install', 'millrace', CHART], { auth: { enabled: true } }))
    await expect.poll(async () => (await get('pods')).items.length, PATIENTLY).toBe(3)
    expect((await get('persistentvolumeclaims')).items).toHaveLength(3)
  })

  it('installs nothing under a name that a Service cannot have', async () => {
    const { get, helm } = await createNamespace()
    expect((await helm(['install', '1st', CHART])).err).toContain('begins with a digit')
    expect((await get('secrets')).items).toEqual([])
  })

  it('keeps the values of the installation through the manual’s upgrade, and rolls back', async () => {
    const { get, helm, runHelmLines } = await createNamespace()
    const released = join(await extractRelease(LAST_RELEASE), 'deploy/helm/millrace')
    const repository = 'registry.example.com/millrace'
    const imageOf = async () =>
      (await get('statefulsets/millrace', 'apis/apps/v1')).spec.template.spec.containers[0].image
    expectSuccess(await helm(['install', 'millrace', released, '--set', `image.repository=${repository}`]))
    const installed = await imageOf()
    expectSuccess(await runHelmLines(upgradeCommands('Helm')))
    expect(await imageOf()).toBe(`${repository}:${PACKAGE_VERSION}`)
    expectSuccess(await runHelmLines('helm rollback --namespace data millrace'))
    expect(await imageOf()).toBe(installed)
  })

  it.each([
    [RELEASES[2], 'its values', { resources: { requests: { memory: '8Gi' } }, extraEnv: [NODE_OPTIONS] }],
    [RELEASES[2], '--reuse-values', { resources: { requests: { memory: '8Gi' } }, extraEnv: [NODE_OPTIONS] }],
    [RELEASES[3], 'its values', { processes: 2, resources: { limits: { memory: '8Gi' } } }],
    [RELEASES[3], '--reuse-values', { heapMiB: 2048 }],
    [RELEASES[4], '--reuse-values', { heapMiB: 2048 }],
  ])('upgrades %s with %s, and keeps the Secret', async (commit, how, values) => {
    const { get, helm } = await createNamespace()
    expectSuccess(
      await helm(['install', 'millrace', join(await extractRelease(commit), 'deploy/helm/millrace')], values),
    )
    const { data } = await get('secrets/millrace')
    const upgrade = ['upgrade', 'millrace', CHART]
    expectSuccess(await (how === 'its values' ? helm(upgrade, values) : helm([...upgrade, how])))
    expect((await get('secrets/millrace')).data).toEqual(data)
    // No pod becomes ready, so only an added one shows that the new template is admitted.
    expectSuccess(await helm([...upgrade, '--reuse-values'], { replicas: 4 }))
    const containerOf = async () => (await get('pods/millrace-3')).spec?.containers[0]
    await expect
      .poll(containerOf, PATIENTLY)
      .toMatchObject({ image: `localhost/millrace:${PACKAGE_VERSION}` })
    expect((await containerOf()).env.filter(({ name }) => name === 'NODE_OPTIONS')).toEqual([
      'processes' in values ? { ...NODE_OPTIONS, value: '--max-old-space-size=1024' } : NODE_OPTIONS,
    ])
  })
})
