/**
 * The last release's command runs against its own brokers, and this checkout's against its own, in the same states. Exit codes and JSON are
 * compared. New fields, settings and notes are no differences.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { readMirrorStatuses } from '../../../src/health/mirror-status.ts'
import { Client, silentLogger } from '../../../src/index.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { LineProcess } from '../../support/child-process.ts'
import { ClusterProcesses } from '../../support/cluster-processes.ts'
import { inSync, knowEachOther } from '../../support/every-broker.ts'
import { buildPreviousRelease, compilePreviousRelease } from '../../support/previous-release.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { DAMAGED, DEGRADED, FILES, MIRRORED, RUNNING, STOPPED, UNREACHABLE } from './command-scripts.ts'
import { COMMAND_CORRECTIONS } from './corrections.ts'
import { CANDIDATE } from '../../support/candidate.ts'
import { expectOnlyCorrections } from './differences.ts'

const DRIVER = join(import.meta.dirname, '../fixtures/run-commands.mjs')
const SETTINGS = {
  'group.initial.rebalance.delay.ms': '0',
  'offsets.topic.num.partitions': '1',
  'broker.session.timeout.ms': '9000',
  'controller.quorum.fetch.timeout.ms': '5000',
}

/** Places whose values differ between two runs, or are prose. Only their types are compared. */
const VARYING = [
  /\.(topicId|clusterId|address|crc|timestampMs|maxTimestampMs|fileBytes|message|notes|producerId)$/,
  /cluster quorum .*\.(highWatermark|logEndOffset|lag|lastFetchMs|lastCaughtUpMs)$/,
  /cluster features \.json\.millrace\.version\.(finalizedLevel|maxLevel)$/,
  /cluster balance .*\.bytes$/,
  /broker list .*\.(version|commit)$/,
  /mirror .*\.(instance|sourceClusterId|updatedMs|sourceSeenMs|lagMs|(source|target)Checksum|remedy)$/,
  /queue describe .*\.activity\.\w+Ms$/,
  /salvage .*\.(oldestMs|newestMs)$/,
  /config explain .*\.(description|doc)$/,
]
/** Lists to which a release may add. Their entries are compared by name. */
const GROWING = /\.configs$|cluster features \.json$/

/** The outcome of each command. */
async function record(dist, main) {
  const directory = temporaryDirectory('commands')
  for (const [name, text] of Object.entries(FILES)) writeFileSync(join(directory, name), text)
  const driver = new LineProcess(process.execPath, [DRIVER, dist], {
    cwd: directory,
    env: { HOME: directory, XDG_CONFIG_HOME: directory },
  })
  const outcomes = new Map()
  const play = async (state, lines, bootstrap = '', source = '') => {
    for (const [index, line] of lines.entries()) {
      const [command, input = ''] = line.split(' < ')
      const args = command
        .replace('$S', `--source ${source}`)
        .replace('$REVERSED', `--source ${bootstrap} -b ${source}`)
        .replace('$URL', `http://${bootstrap}`)
        .replace('$J', '$B --output json')
        .replace('$B', `-b ${bootstrap}`)
        .split(' ')
      driver.write(`${JSON.stringify({ args, input: `${input}\n` })}\n`)
      const { code, out, err } = JSON.parse(await driver.line())
      if (!line.includes('no-such-flag')) expect.soft(err, line).not.toMatch(/unknown (option|command)/i)
      const json = args.includes('json') ? parse(out.replaceAll(directory, '.')) : undefined
      outcomes.set(`${state} ${index}: ${command.replace(/ \$[BJS]| --output json/g, '')}`, { code, json })
    }
  }

  const broker = await BrokerProcess.forTest({ directory: join(directory, 'data'), main, settings: SETTINGS })
  await play('running', RUNNING, broker.bootstrap)
  await broker.stop()
  await play('stopped', STOPPED)
  const segment = join(directory, 'data/events-0/00000000000000000000.log')
  const bytes = readFileSync(segment)
  bytes[bytes.length - 1] ^= 1
  writeFileSync(segment, bytes)
  await play('damaged', DAMAGED)

  const { source, target, stop } = await startMirror(main)
  await play('mirrored', MIRRORED, target.bootstrap, source.bootstrap)
  await stop()

  const cluster = await ClusterProcesses.forTest({
    directory: temporaryDirectory('degraded'),
    main,
    links: true,
    settings: SETTINGS,
  })
  await using client = new Client({ bootstrap: cluster.bootstrap[0], logger: silentLogger })
  await client.admin().createTopics([{ name: 'single', assignments: [[3]] }])
  await inSync(cluster.bootstrap, 'single')
  const { controllerId } = await client.admin().describeCluster()
  cluster.isolate(controllerId === 3 ? 2 : 3, { peers: false, clients: true })
  await play('unreachable', UNREACHABLE, cluster.bootstrap[0])
  cluster.heal()
  await cluster.broker(3).stop()
  await knowEachOther(cluster.bootstrap.slice(0, 2))
  await play('degraded', DEGRADED, cluster.bootstrap[0])
  await Promise.all([driver.kill('SIGKILL'), cluster.broker(1).kill(), cluster.broker(2).kill()])
  return outcomes
}

async function startMirror(main) {
  const start = () =>
    BrokerProcess.forTest({ directory: temporaryDirectory('mirror'), main, settings: SETTINGS })
  const [source, target] = await Promise.all([start(), start()])
  await using writer = new Client({ bootstrap: source.bootstrap, logger: silentLogger })
  await writer.admin().createTopics([{ name: 'copied', partitions: 1 }])
  await writer.producer().send({ topic: 'copied', value: 'a' })
  const flags = ['--source', source.bootstrap, '-b', target.bootstrap]
  const mirror = new LineProcess(process.execPath, [main, 'mirror', 'run', 'main', ...flags])
  onTestFinished(() => mirror.kill('SIGKILL'))
  await using reader = new Client({ bootstrap: target.bootstrap, logger: silentLogger })
  const copiedEndOffset = async () => (await readMirrorStatuses(reader))[0]?.partitions[0]?.copiedEndOffset
  await expect.poll(copiedEndOffset, { timeout: 60_000, interval: 200 }).toBe(1)
  return { source, target, stop: () => Promise.all([mirror.kill('SIGKILL'), source.kill(), target.kill()]) }
}

/** One document, or one on each line. */
function parse(text) {
  if (text.trim() === '') return undefined
  try {
    return JSON.parse(text)
  } catch {
    return {
      lines: text
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line)),
    }
  }
}

const typeOf = (value) => (Array.isArray(value) ? 'array' : value === null ? 'null' : typeof value)

function compare(place, old, now) {
  if (old === undefined) return []
  const changed = [`${place}: ${JSON.stringify(old)} became ${JSON.stringify(now)}`]
  if (typeOf(old) !== typeOf(now)) return changed
  if (old === now || VARYING.some((pattern) => pattern.test(place))) return []
  if (Array.isArray(old) && GROWING.test(place))
    return old.flatMap((entry) =>
      compare(
        `${place}.${entry.name}`,
        entry,
        now.find(({ name }) => name === entry.name),
      ),
    )
  if (typeof old !== 'object' || (Array.isArray(old) && old.length !== now.length)) return changed
  return Object.keys(old).flatMap((key) => compare(`${place}.${key}`, old[key], now[key]))
}

it('commands exit and print as in the last release', async () => {
  const candidate = await record(CANDIDATE, join(CANDIDATE, 'cli/main.js'))
  const released = await record(await compilePreviousRelease(), await buildPreviousRelease())
  expect(
    [...released.values()].filter(({ code, json }) => code === 0 && json !== undefined).length,
  ).toBeGreaterThan(10)
  const differences = [...released].flatMap(([name, old]) => compare(`${name} `, old, candidate.get(name)))
  expectOnlyCorrections(differences, COMMAND_CORRECTIONS)
}, 600_000)
