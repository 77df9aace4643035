/** What happens to a release in its life, under a real kubelet and a foreign producer and group. */
import { afterAll, expect, it, vi } from 'vitest'
import { Ledger } from './ledger.ts'
import { SECURED, SMALL, type Release } from './release.ts'
import { useRelease } from './steps.ts'
import { describeOn, PATIENTLY, sampleWith } from './test-node.ts'

/** Stale DNS records stop writes for over 20 s. A busy machine stays below this, and an idle one below 2 s. */
const ROLL_PAUSE_MS_MAX = 12_000
const VALUES = { resources: { ...SMALL.resources, limits: { memory: '1Gi' } } }
/** Each process holds less than the broker, which the kernel therefore chooses, and together they exceed the limit. */
const FILL_MEMORY = 'for each in $(seq 50); do head -c 30M /dev/zero | tail -c 30M | sleep 60 & done; wait'

for (const mode of ['plain', 'secured']) {
  describeOn('kubernetes', `A ${mode} release`, () => {
    let release: Release
    let ledger: Ledger
    useRelease(mode, (prepared) => (release = prepared))
    afterAll(() => ledger?.abandon())

    const uids = async () => (await release.pods()).map(({ uid }) => uid)
    const operate = (name, operation) =>
      ledger.during(`${mode}, ${name}`, async () => {
        await operation()
        await release.untilHealthy()
      })
    const evict = (name) =>
      release.shell.attempt(
        `kubectl create --raw /api/v1/namespaces/${mode}/pods/${name}/eviction --filename -`,
        JSON.stringify({ apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name } }),
      )

    it('is installed, and takes records', async () => {
      if (mode === 'secured') await release.createCertificate()
      await release.install({ ...VALUES, ...(mode === 'secured' ? SECURED : {}) })
      await release.untilHealthy()
      ledger = await Ledger.start(await release.clientConfig())
      expect(ledger.addresses).toHaveLength(3)
    })

    if (mode === 'secured')
      it('runs the manual’s command in a pod, and rejects a wrong password', async () => {
        const command = sampleWith('kubernetes.md', '"$ADMIN_PASSWORD" millrace cluster health')
        expect(await release.follow(command)).toMatch(/^healthy/)
        await expect(release.follow(command.replace('$ADMIN_PASSWORD', 'wrong'))).rejects.toThrow(
          'SASL_AUTHENTICATION_FAILED',
        )
      })

    it('rolls without waiting for the DNS cache', async () => {
      const before = await uids()
      const pauseMs = await operate('rolling restart', () =>
        release.kubectl('rollout restart statefulset/millrace'),
      )
      expect((await uids()).filter((uid) => before.includes(uid))).toEqual([])
      expect(pauseMs).toBeLessThan(ROLL_PAUSE_MS_MAX)
    })

    it('fills a replaced disk', async () => {
      const volumeOf = async () => (await release.get('pvc/data-millrace-1')).spec.volumeName
      const before = await volumeOf()
      await operate('new disk', () => release.kubectl('delete pvc/data-millrace-1 pod/millrace-1'))
      expect(await volumeOf()).not.toBe(before)
    })

    it('grows without a restart', async () => {
      const before = await uids()
      await operate('growing', async () => {
        await release.upgrade({ replicas: 4 })
        await release.millrace('cluster balance --run')
      })
      expect((await uids()).slice(0, 3)).toEqual(before)
      expect((await release.brokers())[3].replicas).toBeGreaterThan(0)
    })

    it('shrinks only when the last pod holds no partitions', async () => {
      const said = await release.expectRejection({ replicas: 3 })
      expect(said).toContain('Cannot remove broker 3')
      expect(said).toContain('upgradeCheck.force=true')
      await operate('shrinking', async () => {
        if (mode === 'plain') return release.follow(sampleWith('kubernetes.md', '--drain-only'))
        // The command that the check prints has the flags for TLS and the login.
        await release.shell.succeed(/kubectl .*decommission 3.*/.exec(await release.checkLog())[0])
        await release.upgrade({ replicas: 3 })
        await release.millrace('broker decommission 3')
      })
      expect((await release.brokers()).map(({ id }) => id)).toEqual([0, 1, 2])
    })

    it('lets one pod be evicted at a time', async () => {
      await operate('eviction', async () => {
        // The budget's controller may not have seen yet that all pods are ready.
        await vi.waitFor(async () => expect((await evict('millrace-2')).code).toBe(0), PATIENTLY)
        expect((await evict('millrace-1')).err).toContain('disruption budget')
      })
    })

    it('restarts a broker that is killed at the memory limit', async () => {
      await operate('memory limit', async () => {
        await release.shell.attempt(`kubectl -n ${mode} exec millrace-1 -- sh -c '${FILL_MEMORY}'`)
        await expect
          .poll(async () => (await release.pods())[1].lastExit, PATIENTLY)
          .toMatchObject({ reason: 'OOMKilled', exitCode: 137 })
      })
    })

    it('returns after all its pods are deleted', async () => {
      const before = await uids()
      await operate('all pods deleted', () => release.kubectl('delete pods millrace-0 millrace-1 millrace-2'))
      expect((await uids()).filter((uid) => before.includes(uid))).toEqual([])
    })

    it('has lost no acknowledged record and no committed offset', () => ledger.verify())
  })
}
