/** One run of `millrace bench`: checks the flags, connects, runs the tests, cleans up and reports. */
import { constants } from 'node:fs'
import { access, stat, statfs, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname } from 'node:path'
import { StalledError } from '../../bench/core/readers.ts'
import { IN_FLIGHT_BYTES_DEFAULT } from '../../bench/core/writers.ts'
import { Client } from '../../src/index.ts'
import { resolveConnection } from '../connect.ts'
import type { Context } from '../context.ts'
import { DemoCluster } from '../demo/demo-cluster.ts'
import { CommandError, codeOf, describeError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { onInterrupt } from '../interrupts.ts'
import { Notices } from '../terminal/notices.ts'
import { outputFormat } from '../terminal/output.ts'
import { renderHtml } from './bench-html.ts'
import { TESTS, type BenchOptions, type Load, type TestName } from './bench-options.ts'
import { BenchProgress } from './bench-progress.ts'
import { createReport, printReport, type BenchRun } from './bench-report.ts'
import { BenchTests } from './bench-tests.ts'
import { BenchTopic } from './bench-topic.ts'
import { replicationSettings } from '../../src/env/node/launch/cluster-settings.ts'

const DURATION_MS_DEFAULT = 10_000
/** The default limit on bytes written, which bounds the disk space of a run without explicit limits. */
const BYTES_DEFAULT = 2 ** 30
const WARM_UP_MS_DEFAULT = 2000
const END_TO_END_RATE_DEFAULT = 1000
const LOCAL_BROKERS_DEFAULT = 3
/** The limit on consumers, each of which has its own connections and buffers in this process. */
const CONSUMERS_MAX = 2000
/** The minimum timeout of a connection attempt. It is generous, because a loaded cluster can be as slow as a distant one. */
const CONNECT_ATTEMPT_MS_MIN = 10_000
const TMPFS_MAGIC = 0x0102_1994

export async function runBench(
  context: Context,
  named: readonly TestName[],
  options: BenchOptions,
): Promise<void> {
  checkFlags(options)
  if (options.html !== undefined) await checkWritable(options.html)
  // Resolve the connection before installing the signal handlers, so that Ctrl-C at a password prompt ends the process.
  const remote = options.local === true ? null : await resolveConnection(context, options, true)
  const interrupted = new AbortController()
  const release = onInterrupt(() => interrupted.abort())
  const progress = new BenchProgress(context.err, options.quiet === true)
  let local: DemoCluster | null = null
  try {
    if (remote === null) {
      local = createLocalCluster(options)
      await warnOfTmpfs(context)
      await progress.during('starting brokers', null, () => startLocal(local!, interrupted.signal))
    }
    const connection = remote ?? { bootstrap: local!.bootstrap, connectTimeoutMs: CONNECT_ATTEMPT_MS_MIN }
    const logger = new Notices(context.err)
    const connect = (bootstrapTimeoutMs = CONNECT_ATTEMPT_MS_MIN): Client =>
      new Client({
        ...connection,
        logger,
        clientId: 'millrace-bench',
        bootstrapTimeoutMs,
        connectTimeoutMs: Math.max(connection.connectTimeoutMs, CONNECT_ATTEMPT_MS_MIN),
      })
    await using client = connect(connection.connectTimeoutMs)
    const { signal } = interrupted
    const startedAt = new Date().toISOString()
    const { clusterId, brokers } = await client.admin().describeCluster({ signal })
    const brokerCount = brokers.filter(({ isFenced }) => !isFenced).length
    const load = loadOf(options)
    const topic = await BenchTopic.open(client, options, {
      brokerCount,
      areTestsNamed: named.length > 0,
      signal,
    })
    const tests = new BenchTests({
      client,
      connect,
      topic,
      load,
      groupPrefix: options.groupPrefix,
      progress,
      signal,
    })
    try {
      const cluster = {
        address: remote === null ? null : addressOf(remote.bootstrap),
        clusterId,
        brokers: brokerCount,
      }
      const results = await tests.run(TESTS.filter((test) => named.length === 0 || named.includes(test)))
      await report(context, options, { startedAt, cluster, topic: topic.description, load, results })
    } finally {
      // Local brokers need no cleanup, because their data is deleted with their directory.
      if (remote !== null) await cleanUp(context, tests, topic, options)
    }
  } catch (error) {
    if (interrupted.signal.aborted) {
      context.exitCode = EXIT.interrupted
      await context.err.line('Interrupted')
    } else if (error instanceof StalledError) {
      throw new CommandError(EXIT.failed, error.message, 'Check the cluster with `millrace cluster health`')
    } else throw error
  } finally {
    local?.destroy()
    release()
  }
}

function checkFlags({ local, brokers, set, groups, consumers, rate, inFlight }: BenchOptions): void {
  if (local !== true && (brokers !== undefined || set !== undefined))
    throw new CommandError(
      EXIT.usage,
      `Cannot use ${brokers === undefined ? '--set' : '--brokers'}: it requires --local`,
    )
  if (rate !== undefined && inFlight !== undefined)
    throw new CommandError(
      EXIT.usage,
      'Cannot use --in-flight with --rate: records are sent when they are due',
    )
  if (groups * consumers > CONSUMERS_MAX)
    throw new CommandError(
      EXIT.usage,
      `Cannot run ${groups * consumers} consumers: the limit is ${CONSUMERS_MAX}`,
      'Lower --groups or --consumers',
    )
}

/** Checks before the run that the report can be written, so that a typo in the path does not lose the results. */
async function checkWritable(path: string): Promise<void> {
  const existing = await stat(path).catch(() => null) // If the file does not exist, its directory is checked instead.
  if (path === '' || existing?.isDirectory() === true)
    throw new CommandError(EXIT.usage, `Cannot write the report to '${path}': expected a file name`)
  try {
    await access(existing === null ? dirname(path) : path, constants.W_OK)
  } catch (error) {
    const { exitCode, message } = describeError(error)
    throw new CommandError(
      exitCode,
      `Cannot write the report to '${path}': ${codeOf(error) === 'ENOENT' ? 'no such directory' : message}`,
    )
  }
}

function loadOf(options: BenchOptions): Load {
  const hasLimit = options.duration !== undefined || options.records !== undefined
  return {
    recordBytes: options.size,
    values: options.values ?? (options.compression === 'none' ? 'random' : 'json'),
    keys: options.keys,
    compression: options.compression,
    acks: ({ all: 'all', 1: 1, 0: 0 } as const)[options.acks],
    ratePerSecond: options.rate ?? null,
    endToEndRatePerSecond: options.rate ?? END_TO_END_RATE_DEFAULT,
    inFlightBytes: options.inFlight ?? IN_FLIGHT_BYTES_DEFAULT,
    producers: options.producers,
    groups: options.groups,
    consumers: options.consumers,
    durationMs: hasLimit ? (options.duration ?? null) : DURATION_MS_DEFAULT,
    records: hasLimit ? (options.records ?? null) : Math.floor(BYTES_DEFAULT / Math.max(1, options.size)),
    warmUpMs: options.warmUp ?? WARM_UP_MS_DEFAULT,
  }
}

function createLocalCluster({ brokers = LOCAL_BROKERS_DEFAULT, set = new Map() }: BenchOptions): DemoCluster {
  return new DemoCluster('bench', brokers, { ...replicationSettings(brokers), ...Object.fromEntries(set) })
}

function startLocal(cluster: DemoCluster, signal: AbortSignal): Promise<void> {
  signal.throwIfAborted()
  return new Promise((resolve, reject) => {
    signal.addEventListener('abort', () => reject(signal.reason as Error), { once: true })
    cluster.start().then(resolve, reject)
  })
}

async function warnOfTmpfs({ err }: Context): Promise<void> {
  if ((await statfs(tmpdir())).type === TMPFS_MAGIC)
    await err.note(
      `${tmpdir()} is in memory, so syncs cost nothing; set TMPDIR to a directory on the disk to measure`,
    )
}

/** Formats the bootstrap address for the report. Credentials in a URL are removed, because reports get shared. */
function addressOf(bootstrap: string | readonly string[]): string {
  return [bootstrap]
    .flat()
    .join(',')
    .replace(/\/\/[^/,]*@/g, '//')
    .replace(/[?#][^,]*/g, '')
}

async function report({ out, err }: Context, options: BenchOptions, run: BenchRun): Promise<void> {
  const finished = createReport(run)
  await printReport(out, outputFormat(options.output, out), finished)
  for (const note of finished.notes) await err.note(note)
  if (options.html !== undefined) await writeFile(options.html, renderHtml(finished, run.results))
}

/** Deletes the run's groups and topic. A failure is only printed as a note, so that it hides neither the results nor an earlier error. */
async function cleanUp(
  { err }: Context,
  tests: BenchTests,
  topic: BenchTopic,
  { keep }: BenchOptions,
): Promise<void> {
  const { name, isCreated } = topic.description
  const warn = (what: string) => (error: unknown) =>
    err.note(`${describeError(error).message}; ${what} left behind`)
  await tests.deleteGroups().catch(warn('the consumer groups of this run are'))
  if (keep !== true) await topic.deleteIfCreated().catch(warn(`topic '${name}' is`))
  else if (isCreated) await err.note(`Kept topic '${name}'`)
}
