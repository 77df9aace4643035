/** Releases that were installed from earlier charts and images are upgraded in place. */
import { afterAll, expect, it, onTestFinished } from 'vitest'
import { PACKAGE_VERSION } from '../../../src/base/build-info.ts'
import { LATEST_VERSION_LEVEL } from '../../../src/metadata/features.ts'
import { LAST_RELEASE, RELEASE_LEVELS, RELEASES } from '../../support/previous-release.ts'
import { Ledger } from './ledger.ts'
import { CHART, OPEN, Release, SECURED, SMALL } from './release.ts'
import { useRelease } from './steps.ts'
import { describeOn, PATIENTLY, sampleWith } from './test-node.ts'

const REPOSITORY = 'registry.example.com/millrace'
const NODE_OPTIONS = { name: 'NODE_OPTIONS', value: '--max-old-space-size=2048' }

for (const mode of ['plain', 'secured']) {
  describeOn('kubernetes', `A ${mode} installation of the last release`, () => {
    let release: Release
    let ledger: Ledger
    useRelease(`upgrade-${mode}`, (prepared) => (release = prepared))
    afterAll(() => ledger?.abandon())

    const releasedCount = async () =>
      (await release.brokers()).filter(({ commit }) => commit === LAST_RELEASE).length

    it('takes records', async () => {
      await release.shell.checkOut(['deploy'], LAST_RELEASE)
      await release.createCertificate()
      const image = { repository: REPOSITORY, tag: 'released' }
      await release.install({ ...SMALL, image, ...(mode === 'secured' ? SECURED : {}) })
      await release.untilHealthy()
      expect(await releasedCount()).toBe(3)
      ledger = await Ledger.start(await release.clientConfig())
    })

    it('is upgraded by the manual’s commands, with its values, Secret and volumes', async () => {
      const kept = async () => ({
        secret: (await release.get('secret/millrace')).data,
        volumes: (await release.get('pvc')).items.map(({ spec }) => spec.volumeName),
      })
      const before = await kept()
      await release.shell.checkOut(['deploy'])
      // The manual says to raise image.tag.
      const commands = sampleWith('upgrade.md', 'helm get values').replace(
        /^helm upgrade /m,
        `sed -i 's/tag: released/tag: checkout/' my-values.yaml\n$&`,
      )
      await ledger.during(`${mode}, upgrade`, async () => {
        await release.follow(commands)
        await release.untilHealthy()
      })
      expect(await releasedCount()).toBe(0)
      expect(await kept()).toEqual(before)
    })

    if (mode === 'plain')
      it('is rolled back', async () => {
        await ledger.during(`${mode}, rollback`, async () => {
          await release.follow('helm rollback millrace --namespace data')
          await release.untilHealthy()
        })
        expect(await releasedCount()).toBe(3)
      })
    else
      it('is finalized by the manual’s command', async () => {
        const command = sampleWith('upgrade.md', '"$ADMIN_PASSWORD" millrace cluster upgrade')
        expect(await release.follow(command)).toContain(
          LATEST_VERSION_LEVEL in RELEASES
            ? `millrace.version is already at level ${LATEST_VERSION_LEVEL}`
            : 'Upgraded millrace.version',
        )
        await ledger.untilFlowing()
      })

    it('has lost no acknowledged record and no committed offset', () => ledger.verify())
  })
}

describeOn('kubernetes', 'The API server', () => {
  const LARGE = { resources: { requests: { memory: '8Gi' } }, extraEnv: [NODE_OPTIONS] }
  let serial = 0

  it.each([
    [RELEASES[2], 'its values', LARGE],
    [RELEASES[2], '--reuse-values', LARGE],
    [RELEASES[3], 'its values', { processes: 2, resources: { limits: { memory: '8Gi' } } }],
    // From level 10, the chart needs `auth.enabled`.
    ...RELEASE_LEVELS.slice(2).map((level) => [
      RELEASES[level],
      '--reuse-values',
      { heapMiB: 2048, ...(level >= 10 && OPEN) },
    ]),
  ])('admits the pods of chart %s after an upgrade with %s', async (commit, how, given) => {
    const release = await Release.prepare(`earlier-${serial++}`)
    onTestFinished(() => release.remove())
    const helm = async (args, values?) => {
      const { code, err } = await release.helm(args, values)
      expect(code, err).toBe(0)
    }
    // There are no images of these releases, so their pods are kept from the node, and no hook could check them.
    const values = { ...given, nodeSelector: { unknown: 'label' } }
    await release.shell.checkOut(['deploy'], commit)
    await helm(`install millrace ${CHART}`, values)
    const { data } = await release.get('secret/millrace')

    await release.shell.checkOut(['deploy'])
    const upgrade = `upgrade millrace ${CHART} --no-hooks`
    if (how === 'its values') await helm(upgrade, { ...values, ...OPEN, replicas: 4 })
    else await helm(`${upgrade} ${how}`, { replicas: 4 })

    expect((await release.get('secret/millrace')).data).toEqual(data)
    await expect.poll(async () => (await release.pods()).length, PATIENTLY).toBe(4)
    const [{ image, env }] = (await release.get('pod/millrace-3')).spec.containers
    expect(image).toBe(`localhost/millrace:${PACKAGE_VERSION}`)
    expect(env.filter(({ name }) => name === 'NODE_OPTIONS')).toEqual([
      'processes' in given ? { ...NODE_OPTIONS, value: '--max-old-space-size=1024' } : NODE_OPTIONS,
    ])
  })
})
