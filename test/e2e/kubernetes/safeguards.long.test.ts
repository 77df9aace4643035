/** The chart's check before an upgrade, and its probes. */
import { setTimeout } from 'node:timers/promises'
import { afterAll, expect, it } from 'vitest'
import { Ledger } from './ledger.ts'
import { CHART, QUICK, SECURED, type Release } from './release.ts'
import { useRelease } from './steps.ts'
import { describeOn, PATIENTLY } from './test-node.ts'

const CHANGE = { settings: { 'log.retention.hours': 72 } }
/** Longer than the six liveness probes after which the kubelet would kill a container. */
const STARVATION_MS = 75_000

describeOn('kubernetes', 'The check before an upgrade', () => {
  let release: Release
  let ledger: Ledger
  let dataDirectory: string
  useRelease('check', (prepared) => (release = prepared))
  afterAll(() => ledger?.abandon())

  it('is not reached by a release whose name no Service can have', async () => {
    expect((await release.helm(`install 1st ${CHART}`)).err).toContain('begins with a digit')
    expect((await release.get('secrets')).items).toEqual([])
  })

  it('rejects a mistyped setting before any pod stops, even with the override', async () => {
    await release.install({ ...QUICK, upgradeCheck: { waitSeconds: 5 } })
    ledger = await Ledger.start(await release.clientConfig())
    for (const force of [false, true]) {
      const values = { settings: { 'log.retention.huors': 72 }, upgradeCheck: { force } }
      expect(await release.expectRejection(values)).toMatch(/would not start[^]*log\.retention\.huors/)
    }
  })

  it('rejects a Secret with another cluster secret, and accepts a copy', async () => {
    await release.kubectl('create secret generic other --from-literal cluster-secret=of-another-cluster')
    expect(await release.expectRejection({ existingSecret: 'other' })).toContain(
      'Copy it from Secret millrace',
    )
    const { data } = await release.get('secret/millrace')
    await release.create({ apiVersion: 'v1', kind: 'Secret', metadata: { name: 'copy' }, data })
    const args = `upgrade millrace ${CHART} --reset-then-reuse-values --dry-run=server`
    expect((await release.helm(args, { existingSecret: 'copy' })).code).toBe(0)
  })

  it('stops no healthy pod while another is down, and says why', async () => {
    const { volumeName } = (await release.get('pvc/data-millrace-0')).spec
    dataDirectory = `${(await release.get(`pv/${volumeName}`)).spec.local.path}/data`
    await release.shell.succeed(`chown 0:0 ${dataDirectory}; chmod 700 ${dataDirectory}`)
    await release.kubectl('delete pod millrace-0')
    await expect.poll(async () => (await release.pods())[0].restartCount, PATIENTLY).toBeGreaterThan(0)

    const said = await release.expectRejection(CHANGE)

    expect(said).toContain('millrace-0 is not in sync')
    expect(said).toContain('--set upgradeCheck.force=true')
    await ledger.untilFlowing()
  })

  it('lets an upgrade with the override through', async () => {
    const args = `upgrade millrace ${CHART} --reset-then-reuse-values --set upgradeCheck.force=true`
    const { code, err } = await release.helm(args, CHANGE)
    expect(code, err).toBe(0)
    await release.shell.succeed(`chown 1000:1000 ${dataDirectory}`)
    await release.untilHealthy()
    for (const { name } of await release.pods())
      expect(JSON.stringify(await release.get(`pod/${name}`))).toContain('log.retention.hours=72')
  })

  it('has lost no acknowledged record and no committed offset', () => ledger.verify())

  it('does not let a stopped cluster start with fewer pods', async () => {
    const { code, err } = await release.helm(`upgrade millrace ${CHART} --reset-then-reuse-values`, {
      replicas: 0,
      upgradeCheck: { force: false },
    })
    expect(code, err).toBe(0)
    await expect.poll(() => release.pods(), PATIENTLY).toEqual([])
    expect(await release.expectRejection({ replicas: 2, voters: 1 })).toContain('the cluster stopped with 3')
  })
})

describeOn('kubernetes', 'The probes of pods with two processes and client certificates', () => {
  let release: Release
  useRelease('probes', (prepared) => (release = prepared))

  it('start no process, and take their timeouts from the values', async () => {
    await release.createCertificate()
    await release.install({
      ...QUICK,
      ...SECURED,
      tls: { ...SECURED.tls, clientAuth: 'required' },
      processes: 2,
      resources: { ...QUICK.resources, limits: { memory: '8Gi' } },
      probes: { readiness: { timeoutSeconds: 4 }, liveness: { timeoutSeconds: 9 } },
    })
    expect((await release.get('pod/millrace-0')).spec.containers[0]).toMatchObject({
      startupProbe: { httpGet: { path: '/syncz' } },
      readinessProbe: { httpGet: { path: '/readyz' }, timeoutSeconds: 4 },
      livenessProbe: { httpGet: { path: '/healthz' }, timeoutSeconds: 9 },
    })
    expect((await release.brokers()).map(({ id }) => id)).toEqual([0, 1, 2, 10_000, 10_001, 10_002])
    const ledger = await Ledger.start({
      ...(await release.clientConfig()),
      'ssl.certificate.pem': await release.secret('certificate', 'tls.crt'),
      'ssl.key.pem': await release.secret('certificate', 'tls.key'),
    })
    await ledger.verify()
  })

  it('kill no pod that gets only a tenth of a core', async () => {
    const { uid } = (await release.pods())[2]
    const quota = `/sys/fs/cgroup/cpu*/kubepods/burstable/pod${uid}/cpu.cfs_quota_us`
    await release.shell.succeed(`echo 10000 | tee ${quota}`)
    await setTimeout(STARVATION_MS)
    const starved = (await release.pods())[2]
    await release.shell.succeed(`echo -1 | tee ${quota}`)
    expect(starved).toMatchObject({ uid, isReady: true, restartCount: 0 })
  })

  it('take a pod out of service when its second process stops, but leave the first running', async () => {
    const { brokers } = JSON.parse(
      await release.kubectl(`logs millrace-1 | grep '"brokers":\\[' | tail -n 1`),
    )
    await release.kubectl(`exec millrace-1 -- sh -c 'kill ${brokers[1].pid}'`)
    await expect.poll(async () => (await release.pods())[1].isReady, PATIENTLY).toBe(false)
    const { status, spec } = await release.get('pod/millrace-1')
    const { path, port } = spec.containers[0].livenessProbe.httpGet
    const number = spec.containers[0].ports.find(({ name }) => name === port)?.containerPort ?? port
    await release.shell.succeed(`curl --fail -sS http://${status.podIP}:${number}${path}`)
  })
})
