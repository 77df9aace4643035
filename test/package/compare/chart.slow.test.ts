/** The values of the last release's Helm chart work with this checkout's. */
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { parseAllDocuments } from 'yaml'
import { DEPLOY, tool } from '../../e2e/deploy/support.ts'
import { run } from '../../support/child-process.ts'
import { extractRelease, LAST_RELEASE } from '../../support/previous-release.ts'
import { skipUnless } from '../../support/programs.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

const CHART = join(DEPLOY, 'helm/millrace')
const VALUES = [
  {},
  {
    auth: { enabled: true },
    tls: { secretName: 'tls', clientAuth: 'required' },
    settings: { 'num.partitions': 3 },
  },
  { resources: { requests: { memory: '8Gi' } }, podMonitor: { enabled: true } },
  {
    resources: { limits: { memory: '1Gi' } },
    extraEnv: [{ name: 'NODE_OPTIONS', value: '--max-old-space-size=512' }],
  },
].map((values) => ({ auth: { enabled: false }, ...values }))

async function render(chart, values, flags = []) {
  const args = ['template', 'log', chart, '--kube-version', '1.30.0', ...flags, '--values', '-']
  const { code, out, err } = await run('helm', args, { input: JSON.stringify(values) })
  expect(code, err).toBe(0)
  const objects = parseAllDocuments(out.toString()).map((document) => document.toJS())
  const { template, ...spec } = objects.find(({ kind }) => kind === 'StatefulSet').spec
  // The API server adds these two fields before it compares an update with the stored claim templates.
  const defaults = { apiVersion: 'v1', kind: 'PersistentVolumeClaim' }
  spec.volumeClaimTemplates = spec.volumeClaimTemplates.map((claim) => ({ ...defaults, ...claim }))
  const [{ args: brokerArguments, ports, env, resources }] = template.spec.containers
  const names = objects.map(({ kind, metadata }) => `${kind} ${metadata.name}`)
  return { names, env, resources, kept: { spec, brokerArguments, ports } }
}

skipUnless(tool('helm', 'version'))('the Helm chart', () => {
  it('renders the same brokers from the values of the last release', async () => {
    const released = join(await extractRelease(LAST_RELEASE), 'deploy/helm/millrace')
    // `helm upgrade --reuse-values` ignores the defaults of the new chart.
    const reusing = temporaryDirectory('chart')
    cpSync(CHART, reusing, { recursive: true })
    cpSync(join(released, 'values.yaml'), join(reusing, 'values.yaml'))
    for (const values of VALUES) {
      const before = await render(released, values)
      for (const after of [
        await render(CHART, values, ['--values', join(released, 'values.yaml')]),
        await render(reusing, values),
      ]) {
        expect(after.kept).toEqual(before.kept)
        expect(after.names).toEqual(expect.arrayContaining(before.names))
        const lastByName = new Map(before.env.map((variable) => [variable.name, variable]))
        expect(after.env).toEqual(expect.arrayContaining([...lastByName.values()]))
        expect(new Set(after.env.map(({ name }) => name)).size).toBe(after.env.length)
        const { limits, requests } = after.resources
        expect(parseInt(limits?.memory ?? requests.memory)).toBeGreaterThanOrEqual(parseInt(requests.memory))
      }
    }
  })
})
