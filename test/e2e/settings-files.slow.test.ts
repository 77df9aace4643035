/**
 * A cluster by the settings file that docs/operations/operations.md shows, with the addresses and directories of this machine: it starts,
 * is restarted one broker after another, and gets a new disk, each by the steps of that page.
 */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, expect, it } from 'vitest'
import { LineProcess } from '../support/child-process.ts'
import { until } from '../support/cluster-processes.ts'
import { reservePorts } from '../support/free-ports.ts'
import { findSamples } from '../support/markdown.ts'
import { REPOSITORY } from '../support/repository.ts'
import { runCommand } from '../support/run-command.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const MAIN = join(REPOSITORY, 'dist/cli/main.js')
const { text } = findSamples(readFileSync(join(REPOSITORY, 'docs/operations/operations.md'), 'utf8')).find(
  (sample) => sample.language === 'properties' && sample.text.includes('node.id'),
)!
const directory = temporaryDirectory('settings-files')
const machines = [1, 2, 3].map((node) => join(directory, `machine-${node}`))
const brokers: LineProcess[] = []
let bootstrap: string

const millrace = (...args: string[]) => runCommand(args, '', { MILLRACE_BOOTSTRAP: bootstrap })
const healthy = () => until('all is well', async () => (await millrace('cluster', 'health')).code === 0)

/** Resolves when it serves. */
async function start(index: number): Promise<void> {
  const args = [MAIN, 'start', '--config', 'broker.properties', '--output', 'json']
  brokers[index] = new LineProcess(process.execPath, args, { cwd: machines[index]! })
  await brokers[index].line()
}

beforeAll(async () => {
  const ports = await reservePorts(machines.length)
  bootstrap = ports.map((port) => `127.0.0.1:${port}`).join(',')
  for (const index of machines.keys()) {
    mkdirSync(machines[index]!)
    const here = text
      .replace('SASL_SSL://', 'PLAINTEXT://')
      .replace(/replace-this[\w-]+/, 'the-secret-of-one-test')
      .replace('node.id=1', `node.id=${index + 1}`)
      .replace('://10.0.0.1', `://10.0.0.${index + 1}`)
      .replace(/10\.0\.0\.(\d):9092/g, (_, node: string) => `127.0.0.1:${ports[Number(node) - 1]!}`)
      .replace('/var/lib/millrace', join(machines[index]!, 'data'))
    writeFileSync(join(machines[index]!, 'broker.properties'), here)
  }
  await Promise.all(machines.map((_, index) => start(index)))
})

it('has three replicas of each partition, of which two must have a record', async () => {
  await healthy()
  expect((await millrace('topic', 'create', 'orders', '--partitions', '6')).code).toBe(0)
  expect(
    (await runCommand(['produce', 'orders'], 'one\ntwo\n', { MILLRACE_BOOTSTRAP: bootstrap })).code,
  ).toBe(0)

  const { out } = await millrace('topic', 'describe', 'orders', '--configs', '-o', 'json')
  const [topic] = JSON.parse(out) as [
    { partitions: { isr: number[] }[]; configs: { name: string; value: string }[] },
  ]
  expect(topic.partitions.map(({ isr }) => isr.length)).toEqual([3, 3, 3, 3, 3, 3])
  expect(topic.configs).toContainEqual(expect.objectContaining({ name: 'min.insync.replicas', value: '2' }))
})

it('is well after each broker was restarted in turn', async () => {
  for (const index of machines.keys()) {
    expect((await brokers[index]!.kill('SIGTERM')).code).toBe(0)
    await start(index)
    await healthy()
  }
})

it('takes a broker back with an empty disk, once its vote was given to that', async () => {
  await brokers[2]!.kill('SIGKILL')
  rmSync(join(machines[2]!, 'data'), { recursive: true })
  await start(2)

  expect((await millrace('cluster', 'quorum', 'remove', '3')).code).toBe(0)
  expect((await millrace('cluster', 'quorum', 'add', '3')).code).toBe(0)

  await healthy()
  const { out } = await millrace('tail', 'orders', '--from', 'beginning', '--exit-at-end')
  expect(out.match(/one|two/g)?.sort()).toEqual(['one', 'two'])
})
