/** Renders the Helm chart as release `log` in namespace `data`. */
import { join } from 'node:path'
import { parseAllDocuments } from 'yaml'
import { run } from '../../support/child-process.ts'
import { DEPLOY } from './support.ts'

export const CHART = join(DEPLOY, 'helm/millrace')
export const POD_DOMAIN = 'log-millrace-headless.data.svc.cluster.local'
/** Of a further listener. It is only rendered; no test binds it. */
export const SECOND_PORT = 9094
export const TWO_PROCESSES = { processes: 2, resources: { limits: { memory: '8Gi' } } }

/** `auth.enabled`, which the chart requires, is false unless given. @returns Finds an object by its kind and name. */
export async function render(values: object = {}, flags: readonly string[] = [], chart = CHART) {
  const args = ['template', 'log', chart, '--namespace', 'data', '--kube-version', '1.30.0', '--values', '-']
  const { code, out, err } = await run('helm', [...args, ...flags], {
    input: JSON.stringify({ ...values, auth: { enabled: false, ...values.auth } }),
  })
  if (code !== 0) throw new Error(err)
  const objects = parseAllDocuments(out.toString()).map((document) => document.toJS())
  return (kind: string, name = 'log-millrace') =>
    objects.find((object) => object.kind === kind && object.metadata.name === name)
}

export async function renderPod(values: object = {}) {
  return (await render(values))('StatefulSet').spec.template.spec
}

/** A container's command line and variables, as the kubelet expands them. @param given - The values of its references. */
export function expand({ command, args, env }, given: Record<string, string>) {
  const variables = { ...given }
  const expanded = (text: string) =>
    text.replace(/\$\$|\$\((\w+)\)/g, (all, name) => (name ? (variables[name] ?? all) : '$'))
  for (const { name, value } of env) if (value !== undefined) variables[name] = expanded(value)
  return { words: [...command, ...args].map(expanded), variables }
}
