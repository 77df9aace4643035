#!/usr/bin/env node
/**
 * The benchmark's command line: runs workloads, puts systems side by side, tells two reports apart, draws charts of one, writes
 * one into a document.
 *
 * `npm run bench -- --toy` runs everything at toy size, as the gate does; `npm run bench -- limits` one workload;
 * `npm run bench -- produce --only 'WebSocket, 1 KiB' --profile` shows where the time of one case goes.
 *
 * Ctrl-C ends the run in order: processes are stopped and measured files removed before this one ends.
 */
import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { Command, InvalidArgumentError, Option } from 'commander'
import { drawCharts, drawPictures } from './chart.ts'
import type { CompareOptions } from './compare/arena.ts'
import { kafkaSuite } from './compare/kafka-suite.ts'
import { mixedSuite } from './compare/mixed-suite.ts'
import { SUITES, SUSTAINED_WORKLOAD, type SuiteName } from './compare/names.ts'
import { neighboursSuite } from './compare/neighbours-suite.ts'
import { partitionsSuite } from './compare/partitions-suite.ts'
import type { WarmUpCurve } from './compare/warm-up.ts'
import { HEADLINE_CASES, SUSTAINED_CASES } from './compare/sustained-cases.ts'
import { DEFAULT_ENTRANTS, SUSTAINED_ENTRANTS, sustainedSuite } from './compare/sustained-suite.ts'
import { diffReports } from './diff.ts'
import { describeEnvironment } from './environment.ts'
import { CLIENTS, type ClientName } from './load/generator.ts'
import { formatMarkdown, writeDocument } from './markdown.ts'
import { installPeers } from './peers/install.ts'
import { formatProfiles } from './profile/profile.ts'
import { formatReport, readReport, writeReport, type Absence, type Report } from './report.ts'
import { runWorkload, type CaseResult } from './runner.ts'
import type { Durability, Workload } from './workload.ts'
import { workloads } from './workloads.ts'

/** Rounds of a real run: an odd number, so that the median is a figure that was measured. */
const REPETITIONS_DEFAULT = 5
const SECONDS_DEFAULT = 2
const TOY_SECONDS = 0.3
const WARM_UP_SECONDS_DEFAULT = 50
/** A minute of load for each case and entrant. The rounds are even, because their order alternates. */
const SUSTAINED = { rounds: 6, seconds: 10, toyRounds: 2, toySeconds: 1 } as const
const RESULTS_DIRECTORY = 'bench-results'
const PACKAGES_DIRECTORY = 'bench-results/packages'
/** Of a shell's convention: 128 and the number of SIGINT. */
const INTERRUPTED_EXIT_CODE = 130

interface RunCommandOptions {
  readonly toy: boolean
  readonly repeat?: number
  readonly durability: Durability
  readonly only: string
  readonly profile: boolean
  readonly dataDir: string
  readonly results: string
}

const names = workloads.map(({ name }) => name)
const program = new Command('bench').description('Measures Millrace, and the machine it runs on.')

program
  .command('run', { isDefault: true })
  .description('runs workloads and writes a report')
  .argument('[workload...]', `any of: ${names.join(', ')}; all when none is named`)
  .option('--toy', 'small sizes, one repetition: shows that the workloads work', false)
  .option('--repeat <count>', `repetitions of every case (${REPETITIONS_DEFAULT}; 1 at toy size)`, parseCount)
  .addOption(
    new Option('--durability <name>', 'of the topics that are measured')
      .choices(['disk', 'os', 'memory'])
      .default('disk'),
  )
  .option('--only <text>', 'only cases whose names contain this; | separates alternatives', '')
  .option('--profile', 'record CPU profiles of broker and load generators; one repetition', false)
  .option(
    '--data-dir <path>',
    'where measured files go: this is the volume that is measured',
    RESULTS_DIRECTORY,
  )
  .option('--results <path>', 'where the report goes', RESULTS_DIRECTORY)
  .action(run)

program
  .command('compare')
  .description('measures Millrace and other systems side by side, those whose packages are installed')
  .argument('[system...]', 'millrace or kafka; both by default')
  .option('--toy', 'small sizes, one repetition: shows that the systems can be driven', false)
  .option('--repeat <count>', `repetitions of every case (${REPETITIONS_DEFAULT}; 1 at toy size)`, parseCount)
  .addOption(
    new Option(
      '--suite <name>',
      'kafka: with fsync beside Kafka without; mixed: further loads beside Kafka; neighbours: latency beside a busy client, and distant brokers; all by default',
    ).choices(SUITES),
  )
  .addOption(
    new Option('--client <name>', 'the load generator of the suites').choices(CLIENTS).default('franz-go'),
  )
  .option(
    '--seconds <number>',
    `of each timed run (${SECONDS_DEFAULT}; ${TOY_SECONDS} at toy size)`,
    parseDuration,
  )
  .option(
    '--warm-up <seconds>',
    `of each system, at least (${WARM_UP_SECONDS_DEFAULT}; 0 at toy size)`,
    parseSeconds,
  )
  .option('--baseline <path>', 'a built checkout of another commit')
  .option('--only <text>', 'only cases whose names contain this; | separates alternatives', '')
  .option(
    '--data-dir <path>',
    'where measured files go: this is the volume that is measured',
    RESULTS_DIRECTORY,
  )
  .option('--results <path>', 'where the report goes', RESULTS_DIRECTORY)
  .option('--packages <path>', 'where install-peers has put packages', PACKAGES_DIRECTORY)
  .action(compare)

program
  .command('sustained')
  .description(
    'measures systems in paired rounds while consumers read and retention deletes, and prints one table',
  )
  .addOption(listOption('--cases <names>', Object.keys(SUSTAINED_CASES), HEADLINE_CASES))
  .addOption(listOption('--entrants <names>', Object.keys(SUSTAINED_ENTRANTS), DEFAULT_ENTRANTS))
  .option(
    '--rounds <count>',
    `of every case (${SUSTAINED.rounds}; ${SUSTAINED.toyRounds} at toy size)`,
    parseCount,
  )
  .option(
    '--seconds <number>',
    `of each entrant in each round (${SUSTAINED.seconds}; ${SUSTAINED.toySeconds} at toy size)`,
    parseDuration,
  )
  .option(
    '--warm-up <seconds>',
    `of each cluster, at least (${WARM_UP_SECONDS_DEFAULT}; 0 at toy size)`,
    parseSeconds,
  )
  .option('--toy', 'small sizes: shows that the systems can be driven', false)
  .option('--baseline <path>', 'a built checkout of another commit, as a further entrant')
  .option(
    '--data-dir <path>',
    'where measured files go: this is the volume that is measured',
    RESULTS_DIRECTORY,
  )
  .option('--results <path>', 'where the report goes', RESULTS_DIRECTORY)
  .option('--packages <path>', 'where install-peers has put packages', PACKAGES_DIRECTORY)
  .action(sustained)

program
  .command('partitions')
  .description('measures creation, idle cost, failover and restart with many partitions, beside Kafka')
  .argument('[count...]', 'of partitions (1000 and 10000; 100 at toy size)')
  .option('--toy', 'short pauses: shows that the systems can be driven', false)
  .option('--timeout <seconds>', 'after which a step has failed', parseDuration, 180)
  .option('--baseline <path>', 'a built checkout of another commit, as a further entrant')
  .option('--only <text>', 'only cases whose names contain this; | separates alternatives', '')
  .option('--data-dir <path>', 'where measured files go', RESULTS_DIRECTORY)
  .option('--results <path>', 'where the report goes', RESULTS_DIRECTORY)
  .option('--packages <path>', 'where install-peers has put packages', PACKAGES_DIRECTORY)
  .action(partitions)

program
  .command('install-peers')
  .description('installs what compare needs and Debian does not package')
  .option('--packages <path>', 'where to', PACKAGES_DIRECTORY)
  .action(({ packages }: { readonly packages: string }) =>
    installPeers(resolve(packages), (text) => console.log(text)),
  )

program
  .command('diff')
  .description('tells how two reports of one machine differ, or says why they cannot be compared')
  .argument('<before>', 'a report')
  .argument('<after>', 'a report')
  .action((before: string, after: string) => console.log(diffReports(readReport(before), readReport(after))))

program
  .command('chart')
  .description('draws a report as SVG files beside it')
  .argument('<report>', 'a report')
  .action((path: string) => {
    for (const { name, svg } of drawCharts(readReport(path))) {
      const target = join(dirname(path), `${basename(path, '.json')}-${name}.svg`)
      writeFileSync(target, svg)
      console.log(target)
    }
  })

program
  .command('report')
  .description('prints a report, or writes it between the markers of a document, with its pictures')
  .argument('<report>', 'a report')
  .option('--write <document>', 'such as docs/reference/performance.md')
  .option('--note <text>', 'what a reader must know of this run, such as what else the machine was doing')
  .action((path: string, { write, note }: { readonly write?: string; readonly note?: string }) => {
    const report = readReport(path)
    if (write !== undefined) console.log(writeDocument(report, write, note).join('\n'))
    else if (report.cases[0]?.workload === SUSTAINED_WORKLOAD) console.log(formatMarkdown(report, [], note))
    else console.log(formatReport(report))
  })

const warmUps: WarmUpCurve[] = []
const interruption = new AbortController()

interface CompareCommandOptions extends Omit<RunCommandOptions, 'profile' | 'durability'> {
  readonly packages: string
  readonly suite?: SuiteName
  readonly client: ClientName
  readonly seconds?: number
  readonly warmUp?: number
  readonly baseline?: string
}

interface SustainedCommandOptions extends Pick<
  CompareCommandOptions,
  'toy' | 'dataDir' | 'results' | 'packages' | 'seconds' | 'warmUp' | 'baseline'
> {
  readonly cases: readonly string[]
  readonly entrants: readonly string[]
  readonly rounds?: number
}

async function run(wanted: readonly string[], options: RunCommandOptions): Promise<void> {
  const unknown = wanted.filter((name) => !names.includes(name))
  if (unknown.length > 0)
    program.error(`Cannot select workloads: no ${unknown.join(', ')}, only ${names.join(', ')}`)
  const profileDirectory = options.profile ? makeProfileDirectory(options.results) : null
  const chosen = workloads.filter(({ name }) => wanted.length === 0 || wanted.includes(name))
  const { report, path } = await measure(chosen, options, profileDirectory, [])
  console.log(formatReport(report))
  if (profileDirectory !== null) console.log(`\n${formatProfiles(profileDirectory)}`)
  tellFiles(report, path)
}

function compareOptionsOf(
  wanted: readonly string[],
  options: Pick<CompareCommandOptions, 'toy' | 'client' | 'packages' | 'seconds' | 'warmUp' | 'baseline'>,
  absent: Absence[],
): CompareOptions {
  const onAbsent = (absence: Absence): void => {
    if (!absent.some(({ system }) => system === absence.system)) absent.push(absence)
  }
  return {
    onWarmedUp: (curve) => warmUps.push(curve),
    warmsOwnClient: true,
    ...{ wanted, onAbsent, client: options.client, packages: resolve(options.packages) },
    baseline: options.baseline === undefined ? null : resolve(options.baseline),
    durationMs: 1e3 * (options.seconds ?? (options.toy ? TOY_SECONDS : SECONDS_DEFAULT)),
    warmUpMs: 1e3 * (options.warmUp ?? (options.toy ? 0 : WARM_UP_SECONDS_DEFAULT)),
  }
}

async function partitions(
  given: readonly string[],
  options: CompareCommandOptions & { readonly timeout: number },
): Promise<void> {
  const absent: Absence[] = []
  const preset = options.toy ? [100] : [1000, 10_000]
  const counts = given.length > 0 ? [...new Set(given.map(parseCount))] : preset
  const shared = compareOptionsOf([], options, absent)
  const suite = partitionsSuite({ ...shared, counts, stepMsMax: 1e3 * options.timeout })
  const run = { ...options, repeat: 1, durability: 'disk', profile: false } as const
  const { report, path } = await measure([suite], run, null, absent)
  console.log(formatReport(report))
  tellFiles(report, path)
}

async function sustained(options: SustainedCommandOptions): Promise<void> {
  const absent: Absence[] = []
  const seconds = options.seconds ?? (options.toy ? SUSTAINED.toySeconds : SUSTAINED.seconds)
  const repeat = options.rounds ?? (options.toy ? SUSTAINED.toyRounds : SUSTAINED.rounds)
  const wanted = options.entrants.some((name) => name.startsWith('kafka')) ? [] : ['millrace']
  const shared = compareOptionsOf(wanted, { ...options, seconds, client: 'franz-go' }, absent)
  const suite = sustainedSuite({ ...shared, warmsOwnClient: false }, { ...options, interruption })
  const run = { ...options, repeat, durability: 'disk', only: '', profile: false } as const
  const latest: { saved?: { report: Report; path: string } } = {}
  try {
    await measure([suite], run, null, absent, (report, path) => (latest.saved = { report, path }))
  } finally {
    if (latest.saved !== undefined)
      console.log(`${formatMarkdown(latest.saved.report, [])}\n\n${latest.saved.path}`)
  }
}

async function compare(wanted: readonly string[], options: CompareCommandOptions): Promise<void> {
  const absent: Absence[] = []
  const shared = compareOptionsOf(wanted, options, absent)
  const suites = { kafka: kafkaSuite, mixed: mixedSuite, neighbours: neighboursSuite }
  const chosen = options.suite === undefined ? SUITES : [options.suite]
  const { report, path } = await measure(
    chosen.map((name) => suites[name](shared)),
    { ...options, durability: 'disk', profile: false },
    null,
    absent,
  )
  const markdownPath = path.replace(/\.json$/, '.md')
  writeFileSync(markdownPath, `${formatMarkdown(report, [])}\n`)
  console.log(formatMarkdown({ ...report, absent: [] }, []))
  tellFiles(report, path)
  console.log(markdownPath)
}

/** Draws the report's pictures beside it and says where all is. */
function tellFiles(report: Report, path: string): void {
  for (const { system, why } of report.absent ?? []) console.log(`Left out: ${system}: ${why}`)
  console.log(`\n${path}`)
  for (const { name, svg } of drawPictures(report)) {
    const target = `${path.slice(0, -'.json'.length)}-${name}.svg`
    writeFileSync(target, svg)
    console.log(target)
  }
}

function makeProfileDirectory(results: string): string {
  mkdirSync(results, { recursive: true })
  return mkdtempSync(resolve(results, 'profile-'))
}

async function measure(
  chosen: readonly Workload[],
  options: RunCommandOptions,
  profileDirectory: string | null,
  absent: Absence[],
  onSaved?: (report: Report, path: string) => void,
): Promise<{ report: Report; path: string }> {
  const repetitions = options.repeat ?? (options.toy || options.profile ? 1 : REPETITIONS_DEFAULT)
  mkdirSync(options.dataDir, { recursive: true })
  mkdirSync(options.results, { recursive: true })
  const environment = describeEnvironment(options.dataDir)
  process.on('SIGINT', interrupt).on('SIGTERM', interrupt)
  const startedAt = new Date().toISOString()
  const cases: CaseResult[] = []
  const report: Report = {
    version: 1,
    startedAt,
    isToy: options.toy,
    environment,
    cases,
    absent,
    warmUps,
  }
  for (const workload of chosen) {
    const onProgress = (text: string) => void process.stderr.write(`${text}\n`)
    const countBefore = cases.length
    await runWorkload(workload, {
      isToy: options.toy,
      repetitions,
      directory: resolve(options.dataDir),
      durability: options.durability,
      profileDirectory,
      only: options.only,
      signal: interruption.signal,
      onProgress,
      // Saved after every run, so that neither a failure nor Ctrl-C loses what was measured.
      onResults: (results) => {
        cases.splice(countBefore, Infinity, ...results)
        const path = writeReport(report, options.results)
        onSaved?.(report, path)
      },
      onFailure: (name, { message }) => {
        process.exitCode = 1
        onProgress(`${workload.name}, ${name}: ${message}`)
        absent.push({ system: `${workload.name}, ${name}`, why: message.split('\n', 1)[0]! })
      },
    })
  }
  return { report, path: writeReport(report, options.results) }
}

/** The first time: ends the run in order. */
function interrupt(): void {
  process.exitCode = INTERRUPTED_EXIT_CODE
  interruption.abort(new Error('Cannot run the benchmark: it was interrupted'))
}

/** Takes names that are separated by commas, or `all`. */
function listOption(flags: string, known: readonly string[], preset: readonly string[]): Option {
  const parse = (text: string): readonly string[] => {
    const chosen = text === 'all' ? known : [...new Set(text.split(','))]
    if (chosen.every((name) => known.includes(name))) return chosen
    throw new InvalidArgumentError(`wanted all, or any of ${known.join(',')}`)
  }
  return new Option(flags, `all, or any of ${known.join(',')}`)
    .argParser(parse)
    .default(preset, preset.join(','))
}

function parseCount(text: string): number {
  const count = Number(text)
  if (!Number.isInteger(count) || count < 1) throw new InvalidArgumentError('wanted a whole number from 1')
  return count
}

function parseSeconds(text: string): number {
  if (!/^\d+(\.\d+)?$/.test(text)) throw new InvalidArgumentError('wanted a number of seconds')
  return Number(text)
}

function parseDuration(text: string): number {
  const seconds = parseSeconds(text)
  if (seconds < 0.1) throw new InvalidArgumentError('wanted at least 0.1 seconds')
  return seconds
}

/** Published figures are of the Node that the image runs. */
function warnOfOtherNode(): void {
  const dockerfile = readFileSync(new URL('../../deploy/docker/Dockerfile', import.meta.url), 'utf8')
  const version = /^ARG NODE_IMAGE=node:(\d+)/m.exec(dockerfile)?.[1]
  if (version === undefined || process.versions.node.startsWith(`${version}.`)) return
  console.error(
    `This is Node ${process.versions.node}, and the image runs ${version}. To measure that, run: bash scripts/with-node.sh image npm run bench`,
  )
}

try {
  warnOfOtherNode()
  await program.parseAsync()
} catch (error) {
  const exitCode = interruption.signal.aborted ? INTERRUPTED_EXIT_CODE : 1
  program.error(error instanceof Error ? error.message : String(error), { exitCode })
}
