/** The built `millrace bench`: paced tests, a secured cluster, temporary brokers and Ctrl-C. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../src/testing.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const MAIN = join(import.meta.dirname, '../../dist/cli/main.js')

async function bench(line, environment = {}) {
  const words = [MAIN, 'bench', ...line.split(' '), '-o', 'json']
  const { stdout } = await promisify(execFile)(process.execPath, words, {
    env: { ...process.env, ...environment },
  })
  return JSON.parse(stdout)
}

async function open(options) {
  const broker = await startBroker(options)
  const client = broker.client()
  onTestFinished(async () => {
    await client.close()
    await broker.close()
  })
  return { broker, admin: client.admin() }
}

it('runs all tests on temporary brokers and removes their data', async () => {
  const TMPDIR = temporaryDirectory('bench-local')

  const { cluster, topic, results } = await bench('--local -n 100 --warm-up 0ms', { TMPDIR })

  expect(cluster).toMatchObject({ address: null, brokers: 3 })
  expect(topic.replicationFactor).toBe(3)
  expect(results).toMatchObject(['produce', 'consume', 'end-to-end'].map((test) => ({ test, records: 100 })))
  expect(readdirSync(TMPDIR)).toEqual([])
})

it('delivers every record to every group over TLS and SASL, and deletes the groups', async () => {
  const { broker, admin } = await open({ secure: true })
  const ca = join(temporaryDirectory('bench-secure'), 'ca')
  writeFileSync(ca, broker.security.ca)
  const connection = `-b ${broker.bootstrap} --tls-ca ${ca} --username admin`

  const report = await bench(`produce end-to-end ${connection} -n 120 --rate 600 --groups 2 --consumers 2`, {
    MILLRACE_PASSWORD: broker.security.password,
  })

  expect(report.results).toMatchObject([
    { records: 120 },
    { records: 240, p99Ms: expect.any(Number), p999Ms: null },
  ])
  expect(JSON.stringify(report)).not.toContain(broker.security.password)
  expect(await admin.listGroups()).toEqual([])
  expect(await admin.listTopics()).toEqual([])
})

it('deletes its topic at Ctrl-C', async () => {
  const { broker, admin } = await open()
  const child = spawn(process.execPath, [
    MAIN,
    'bench',
    'end-to-end',
    '-b',
    broker.bootstrap,
    '-d',
    '1h',
    '--warm-up',
    '0ms',
  ])
  onTestFinished(() => void child.kill('SIGKILL'))
  const exited = once(child, 'exit')
  let progress = ''
  child.stderr.on('data', (text) => (progress += text))
  await expect.poll(() => progress, { timeout: 120_000 }).toContain('end-to-end')
  expect(await admin.listTopics()).toHaveLength(1)

  child.kill('SIGINT')

  expect((await exited)[0]).toBe(130)
  expect(await admin.listTopics()).toEqual([])
})
