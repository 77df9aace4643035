#!/usr/bin/env node
/**
 * The benchmark's command line. `run`, the default command, measures every workload and every comparison through one runner. The other
 * commands install the peers and read saved reports. docs/development/benchmarks.md describes the workloads.
 *
 * Ctrl-C ends the run in order: processes are stopped and measured files removed before this process exits.
 */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { Command, InvalidArgumentError, Option } from 'commander'
import { drawPictures } from './chart.ts'
import { ENTRANTS, SUITE_WORKLOADS, SUITES, type SuiteName } from './compare/names.ts'
import { HEADLINE_CASES, SUSTAINED_CASES } from './compare/sustained-cases.ts'
import { formatTable } from './core/format.ts'
import { diffReports } from './diff.ts'
import { describeEnvironment } from './environment.ts'
import { CLIENTS, type ClientName } from './load/generator.ts'
import { formatMarkdown, isComparison, writeDocument } from './markdown.ts'
import { installPeers } from './peers/install.ts'
import { formatProfiles } from './profile/profile.ts'
import { formatReport, readReport, writeReport, type Report } from './report.ts'
import { runWorkload, type CaseResult } from './runner.ts'
import type { WarmUpCurve } from './warm-up.ts'
import { FLAGS, type Absence, type Durability, type Workload, type WorkloadOptions } from './workload.ts'
import { comparisons, workloads } from './workloads.ts'

/** An odd number, so that the median is a figure that was measured. */
const ROUNDS_DEFAULT = { full: 5, toy: 1 }
const WARM_UP_SECONDS_DEFAULT = 50
const RESULTS_DIRECTORY = 'bench-results'
const PACKAGES_DIRECTORY = 'bench-results/packages'
/** Of a shell's convention: 128 and the number of SIGINT. */
const INTERRUPTED_EXIT_CODE = 130

interface RunFlags {
  readonly toy: boolean
  readonly repeat?: number
  readonly rounds?: number
  readonly only: string
  readonly profile: boolean
  readonly durability: Durability
  readonly baseline?: string
  readonly suite?: SuiteName
  readonly entrants: readonly string[]
  readonly client: ClientName
  readonly cases: readonly string[]
  readonly seconds?: number
  readonly warmUp?: number
  readonly timeout: number
  readonly dataDir: string
  readonly results: string
  readonly packages: string
}

const all = [...workloads, ...comparisons]
const interruption = new AbortController()
const program = new Command('bench').description('Measures Millrace, and the machine it runs on.')

program
  .command('run', { isDefault: true })
  .description('runs workloads and writes a report')
  .argument('[workload...]', 'names from the list below; without one, all but the comparisons')
  .option('--toy', 'small sizes and no warm-up: shows that the workloads work', false)
  .option('--repeat <count>', `rounds of every case (${ROUNDS_DEFAULT.full} for most workloads)`, parseCount)
  .addOption(new Option('--rounds <count>', 'the same as --repeat').argParser(parseCount).conflicts('repeat'))
  .option('--only <text>', 'only cases whose names contain this; | separates alternatives', '')
  .option('--profile', 'record CPU profiles of brokers and load generators; one round', false)
  .addOption(
    new Option('--durability <name>', 'of the measured topics')
      .choices(['disk', 'os', 'memory'])
      .default('disk'),
  )
  .option('--baseline <path>', 'a built checkout of another commit, which is measured too')
  .addOption(new Option('--suite <name>', 'the part of compare to run; both by default').choices(SUITES))
  .addOption(listOption('--entrants <names>', Object.keys(ENTRANTS), Object.keys(ENTRANTS)))
  .addOption(new Option('--client <name>', 'the load generator').choices(CLIENTS).default('franz-go'))
  .addOption(listOption('--cases <names>', Object.keys(SUSTAINED_CASES), HEADLINE_CASES))
  .option('--seconds <number>', 'of each timed run (10 for sustained, 2 for compare)', parseDuration)
  .option('--warm-up <seconds>', `of each cluster, at least (${WARM_UP_SECONDS_DEFAULT})`, parseSeconds)
  .option('--timeout <seconds>', 'after which a step of partitions has failed', parseDuration, 180)
  .option(
    '--data-dir <path>',
    'where measured files go: this is the volume that is measured',
    RESULTS_DIRECTORY,
  )
  .option('--results <path>', 'where the report goes', RESULTS_DIRECTORY)
  .option('--packages <path>', 'where install-peers has put packages', PACKAGES_DIRECTORY)
  .addHelpText('after', `\n${describeWorkloads()}`)
  .action(run)

program
  .command('install-peers')
  .description('installs the other systems and clients that Debian does not package')
  .option('--packages <path>', 'where to', PACKAGES_DIRECTORY)
  .action(({ packages }: { readonly packages: string }) =>
    installPeers(resolve(packages), (text) => console.log(text)),
  )

program
  .command('diff')
  .description('shows how two reports of one machine differ, or why they cannot be compared')
  .argument('<before>', 'a report')
  .argument('<after>', 'a report')
  .action((before: string, after: string) => console.log(diffReports(readReport(before), readReport(after))))

program
  .command('report')
  .description('prints a report, or writes a comparison between the markers of a document, with its chart')
  .argument('<report>', 'a report')
  .option('--write <document>', 'such as docs/reference/performance.md')
  .option('--note <text>', 'what a reader must know of this run, such as what else the machine was doing')
  .action((path: string, { write, note }: { readonly write?: string; readonly note?: string }) => {
    const report = readReport(path)
    if (write !== undefined) console.log(writeDocument(report, write, note).join('\n'))
    else console.log(isComparison(report) ? formatMarkdown(report, [], note) : formatReport(report))
  })

async function run(words: readonly string[], flags: RunFlags, command: Command): Promise<void> {
  const { chosen, partitionCounts } = select(words, flags.suite)
  checkFlags(chosen, command)
  for (const directory of [flags.dataDir, flags.results]) mkdirSync(directory, { recursive: true })
  const cases: CaseResult[] = []
  const absent: Absence[] = []
  const warmUps: WarmUpCurve[] = []
  const report: Report = {
    version: 1,
    startedAt: new Date().toISOString(),
    isToy: flags.toy,
    environment: describeEnvironment(flags.dataDir),
    cases,
    absent,
    warmUps,
  }
  const options: WorkloadOptions = {
    isToy: flags.toy,
    durability: flags.durability,
    baseline: flags.baseline === undefined ? null : getBuiltCheckout(flags.baseline),
    profileDirectory: flags.profile ? mkdtempSync(resolve(flags.results, 'profile-')) : null,
    packages: resolve(flags.packages),
    entrants: flags.entrants,
    client: flags.client,
    cases: flags.cases,
    partitionCounts,
    durationMs: flags.seconds === undefined ? null : 1e3 * flags.seconds,
    warmUpMs: 1e3 * (flags.warmUp ?? (flags.toy ? 0 : WARM_UP_SECONDS_DEFAULT)),
    stepMsMax: 1e3 * flags.timeout,
    interruption,
    onAbsent: (absence) => {
      if (!absent.some(({ system }) => system === absence.system)) absent.push(absence)
    },
    onWarmedUp: (curve) => warmUps.push(curve),
  }
  const onProgress = (text: string): void => void process.stderr.write(`${text}\n`)
  process.on('SIGINT', interrupt).on('SIGTERM', interrupt)
  try {
    for (const workload of chosen) {
      const { full, toy } = workload.rounds ?? ROUNDS_DEFAULT
      const countBefore = cases.length
      await runWorkload(workload, {
        ...options,
        repetitions: flags.repeat ?? flags.rounds ?? (flags.profile ? 1 : flags.toy ? toy : full),
        directory: resolve(flags.dataDir),
        only: flags.only,
        onProgress,
        // The report is saved after every case, so that a crash loses nothing that was measured.
        onResults: (results) => {
          cases.splice(countBefore, Infinity, ...results)
          writeReport(report, flags.results)
        },
        onFailure: (name, { message }) => {
          process.exitCode = 1
          onProgress(`${workload.name}, ${name}: ${message}`)
          absent.push({ system: `${workload.name}, ${name}`, why: message.split('\n', 1)[0]! })
        },
      })
    }
    if (cases.length === 0) onProgress('No case was measured.')
    if (options.profileDirectory !== null) console.log(`${formatProfiles(options.profileDirectory)}\n`)
  } finally {
    if (cases.length + absent.length > 0) printReport(report, writeReport(report, flags.results))
  }
}

/** Resolves the arguments. `compare` stands for its suites, and numbers are the counts for `partitions`. */
function select(
  words: readonly string[],
  suite: SuiteName | undefined,
): { chosen: readonly Workload[]; partitionCounts: readonly number[] } {
  if (suite !== undefined && !words.includes('compare'))
    throw new Error('Cannot use --suite: it applies only to compare')
  const counts = words.includes('partitions') ? words.filter((word) => /^[1-9]\d*$/.test(word)) : []
  const suites = suite === undefined ? Object.values(SUITE_WORKLOADS) : [SUITE_WORKLOADS[suite]]
  const names = words
    .filter((word) => !counts.includes(word))
    .flatMap((word) => (word === 'compare' ? suites : [word]))
  const known = all.map(({ name }) => name)
  const unknown = names.filter((name) => !known.includes(name))
  if (unknown.length > 0)
    throw new Error(`Cannot select workloads: no ${unknown.join(', ')}, only ${known.join(', ')}, compare`)
  return {
    chosen: names.length === 0 ? workloads : all.filter(({ name }) => names.includes(name)),
    partitionCounts: [...new Set(counts.map(Number))],
  }
}

/** Rejects a flag that no chosen workload reads, because the figures would seem to reflect it. */
function checkFlags(chosen: readonly Workload[], command: Command): void {
  for (const flag of FLAGS) {
    const key = new Option(flag).attributeName()
    const readers = all.filter((workload) => (workload.flags ?? ['--durability']).includes(flag))
    if (command.getOptionValueSource(key) === 'cli' && !readers.some((reader) => chosen.includes(reader)))
      throw new Error(`Cannot use ${flag}: it applies only to ${readers.map(({ name }) => name).join(', ')}`)
  }
}

/** @returns The absolute path. @throws {Error} If the checkout has no build. */
function getBuiltCheckout(path: string): string {
  if (!existsSync(join(path, 'dist/lib/index.js')))
    throw new Error(`Cannot use the baseline ${path}: it has no build; run npm run build there`)
  return resolve(path)
}

/** Prints the tables, and saves those of a comparison and its chart beside the report. */
function printReport(report: Report, path: string): void {
  const stem = path.slice(0, -'.json'.length)
  const files = new Map(drawPictures(report).map(({ name, svg }) => [`${stem}-${name}.svg`, svg]))
  if (isComparison(report)) {
    const tables = formatMarkdown(report, [])
    files.set(`${stem}.md`, `${tables}\n`)
    console.log(tables)
  } else {
    console.log(formatReport(report))
    for (const { system, why } of report.absent ?? []) console.log(`Left out: ${system}: ${why}`)
  }
  for (const [file, text] of files) writeFileSync(file, text)
  console.log(['', path, ...files.keys()].join('\n'))
}

function describeWorkloads(): string {
  const rowsOf = (list: readonly Workload[]): string[][] => list.map(({ name, summary }) => [name, summary])
  return [
    formatTable(['workload', 'measures'], rowsOf(workloads)),
    formatTable(
      ['comparison', 'measures'],
      [...rowsOf(comparisons), ['compare', Object.values(SUITE_WORKLOADS).join(' and ')]],
    ),
  ].join('\n\n')
}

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
