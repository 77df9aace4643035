/**
 * What a release stored, as an archive in test/golden/releases, and the brokers that run on its files.
 *
 *   contents.json   what the release was given and has acknowledged
 *   main-N/         the data directory of node N
 *   backup/         from level 2
 *   bucket/         from level 3
 *   copy-1/         from level 4: the data directory of a mirror's target
 *
 * Every fixture is written at `WRITTEN_MS`, and opened by a clock that is set just after it. Long limits alone would not keep a
 * fixture from ageing, because a transaction's timeout cannot exceed 25 days.
 */
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { memberSettings, replicationSettings } from '../../../src/env/node/launch/cluster-settings.ts'
import { BrokerProcess } from '../broker-process.ts'
import { reservePorts } from '../free-ports.ts'
import { REPOSITORY } from '../repository.ts'
import { temporaryDirectory } from '../temp-directory.ts'

export const FIXTURES = join(REPOSITORY, 'test/golden/releases')
export const WRITTEN_MS = Date.UTC(2024, 0, 1)
export const HOUR_MS = 3_600_000
/** The length of every delay, backoff, TTL and transaction timeout in a fixture. */
export const DAY_MS = 24 * HOUR_MS

export const SETTINGS = {
  'offsets.topic.num.partitions': '2',
  'log.cleaner.backoff.ms': '200',
  'log.retention.check.interval.ms': '500',
  'metadata.log.max.record.bytes.between.snapshots': '4096',
}
/** The first release does not know these. */
export const LEVEL_2_SETTINGS = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:ANONYMOUS',
  'transaction.state.log.num.partitions': '2',
  'transaction.max.timeout.ms': String(DAY_MS),
}

export const bucketSettings = (directory) => ({
  'remote.log.storage.system.enable': 'true',
  'remote.log.storage.url': pathToFileURL(directory).href,
  'remote.log.upload.max.delay.ms': '1000',
})

const { now } = Date

/** Sets this process's wall clock. */
export function setClock(timeMs: number): void {
  const shiftMs = timeMs - now()
  Date.now = () => now() + shiftMs
}

/** The flags of Node that give a child process this process's wall clock, plus `aheadMs`. */
export function clockFlags(aheadMs = 0): string[] {
  const shiftMs = Date.now() - now() + aheadMs
  return ['--import', `data:text/javascript,const{now}=Date;Date.now=()=>now()+(${shiftMs})`]
}

/** Extracts a fixture into a temporary directory. */
export function unpack(name: string) {
  const root = temporaryDirectory(name)
  execFileSync('tar', ['-xzf', join(FIXTURES, `${name}.tar.gz`), '-C', root])
  return { root, contents: JSON.parse(readFileSync(join(root, 'contents.json'), 'utf8')) }
}

/**
 * Starts the nodes of the cluster `main` or `copy`, on new ports.
 *
 * @param options - `main` is the command to run, by default that of this checkout. `aheadMs` advances the nodes' clocks.
 *   `nodeFlags` go to Node.
 */
export async function startNodes(root: string, name: string, contents, options = {}) {
  const { level, nodeCount, clusterId, hasBucket } = contents
  const count = name === 'main' ? nodeCount : 1
  const ports = await reservePorts(count)
  const addresses = ports.map((port) => `127.0.0.1:${port}`)
  return Promise.all(
    ports.map((port, index) => {
      const directory = join(root, `${name}-${index + 1}`)
      mkdirSync(directory, { recursive: true })
      const settings = {
        ...SETTINGS,
        'log.retention.ms': '-1',
        // A checkpoint would empty the journal.
        'log.flush.offset.checkpoint.interval.ms': String(HOUR_MS),
        ...((level >= 2 || options.main === undefined) && LEVEL_2_SETTINGS),
        ...(hasBucket && name === 'main' && bucketSettings(join(root, 'bucket'))),
        ...(count > 1 && { 'cluster.secret': 'what the nodes of a fixture know' }),
        ...(count > 1 && {
          ...replicationSettings(count),
          ...memberSettings(index + 1, clusterId, addresses),
        }),
      }
      const nodeFlags = [...clockFlags(options.aheadMs), ...(options.nodeFlags ?? [])]
      return BrokerProcess.start({
        main: options.main,
        directory,
        port,
        settings,
        nodeFlags,
        logLevel: 'info',
      })
    }),
  )
}
