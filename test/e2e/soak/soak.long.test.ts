/** Mixed load on three secured brokers. Two of them restart in turn, and what the third uses must level off. */
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { expect, it, onTestFinished, vi } from 'vitest'
import { ClusterProcesses, until } from '../../support/cluster-processes.ts'
import { enableSecurityMode } from '../../support/security-mode.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { MixedLoad } from './mixed-load.ts'
import { compareThirds, sampleUsage } from './usage.ts'

const DURATION_MS = Number(process.env.SOAK_MINUTES ?? 120) * 60_000
const SAMPLE_MS = 30_000
const SAMPLES_PER_RESTART = 8
/** A kill can fail the calls that are in flight. */
const FAILURES_PER_RESTART_MAX = 1

/** State that is kept for days by default must reach its limit within the warm-up. */
const SETTINGS = {
  'http.gateway.enable': 'true',
  'http.gateway.post.topics': '*',
  'http.gateway.stream.topics': '*',
  'log.journal.bytes': String(32 * 2 ** 20),
  'log.retention.check.interval.ms': '30000',
  'metadata.log.max.record.bytes.between.snapshots': '65536',
  'offsets.retention.check.interval.ms': '60000',
  'offsets.retention.minutes': '10',
  'offsets.topic.segment.bytes': String(2 ** 20),
  'producer.id.expiration.ms': '600000',
  'transaction.state.log.segment.bytes': String(2 ** 20),
}

const report = (value) => process.stdout.write(`${JSON.stringify(value)}\n`)

it('levels off under mixed load, and loses nothing', { timeout: DURATION_MS + 600_000 }, async () => {
  await enableSecurityMode()
  vi.stubEnv('NODE_OPTIONS', `--require ${JSON.stringify(join(import.meta.dirname, 'heap-probe.cjs'))}`)
  const directory = temporaryDirectory('soak')
  const cluster = await ClusterProcesses.forTest({ directory, settings: SETTINGS, hasDefaultTimeouts: true })
  const load = new MixedLoad(cluster.bootstrap)
  onTestFinished(() => load.close())
  await load.start()

  const samples = []
  let restartCount = 0
  for (const startMs = performance.now(); performance.now() - startMs < DURATION_MS;) {
    await pause(SAMPLE_MS)
    samples.push(await sampleUsage(cluster.broker(3)))
    const failures = Object.values(load.tallies).flatMap((tally) => tally.failures).length
    const minute = Math.round((performance.now() - startMs) / 60_000)
    report({ minute, ...samples.at(-1), unread: load.unread.size, failures })
    expect([...load.violations, ...cluster.errors]).toEqual([])
    if (samples.length % SAMPLES_PER_RESTART !== 1) continue
    const broker = cluster.broker(1 + (restartCount % 2))
    await (restartCount++ % 4 < 2 ? broker.kill() : broker.stop())
    await pause(15_000)
    await broker.restart()
  }

  await load.stopWriters()
  const trends = compareThirds(samples)
  for (const value of [{ restartCount }, ...Object.entries(load.tallies), ...trends]) report(value)
  await until('every acknowledged record is read', () => load.unread.size === 0, 120_000)
  expect([...load.violations, ...cluster.errors]).toEqual([])
  for (const [name, { count, failures }] of Object.entries(load.tallies)) {
    expect(count, name).toBeGreaterThanOrEqual(samples.length)
    expect(failures.length, name).toBeLessThanOrEqual(restartCount * FAILURES_PER_RESTART_MAX)
  }
  expect(trends.filter(({ isLevel }) => !isLevel)).toEqual([])
})
