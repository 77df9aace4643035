/**
 * Every finding of `cluster health`, every section of recovery.md and every row of troubleshooting.md has a test that brings its
 * state about, follows its remedy and sees it work. So have the codes in `ERROR_CODES`.
 *
 * A test in this folder names them in brackets at the start of its title: `[no-leader] [Loss of all replicas] …`. A row is named by its
 * symptom, without backticks or the events in parentheses. Other tests are listed in `ELSEWHERE`.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { REPOSITORY } from '../support/repository.ts'

type Test = readonly [file: string, title: string]

const QUORUM: Test = [
  'cli/cluster/quorum-recover.slow.test.ts',
  'M13: `cluster quorum recover` and `topic elect --all-topics` bring a cluster back from one disk',
]

const disk = (...titles: string[]): Test[] => titles.map((title) => ['remedies/disk.slow.test.ts', title])

const ELSEWHERE: Readonly<Record<string, readonly Test[]>> = {
  'disk-full': disk(
    'disk-full: the advised dry run names the trims that free every replica',
    'disk-full: adding disk space ends it',
    'disk-full: adding a broker and balancing ends it',
    'disk-full: a restart works, and deleting the topic ends it',
    'disk-full: the advice for a compacted topic frees the disks, and keeps every key',
    'disk-full: the advice for a topic without a cleanup policy allows a trim',
  ),
  'disk-low': disk(
    'disk-low: the printed trims free a partition that is still being written',
    'disk-low: the advice for a tiered topic frees the disk, and deletes no record',
  ),
  'Full disk': disk('Full disk: the commands free the disks, and keep them from filling again'),
  'Full disk with a compacted topic': disk(
    'Full disk with a compacted topic: the last resort frees the disks',
  ),
  'no-controller': [QUORUM],
  'low-replication': [
    [
      'sim/scenarios/controller/default-replication.test.ts',
      'an upgraded cluster keeps its minimum until its origin is set to $choice',
    ],
  ],
  'broker-down': [
    [
      'sim/scenarios/raft/restored-volumes.test.ts',
      'M14: health explains a newer snapshot, and its remedy keeps the metadata of %s',
    ],
    ['e2e/secured-procedures.slow.test.ts', 'replaces a disk'],
  ],
}

/** Why no test can follow it. */
const UNTESTED: Readonly<Record<string, string>> = {
  'The promise':
    'It states a guarantee, and has no steps. test/sim/scenarios/log/stopped-cluster.slow.test.ts checks it.',
  'The process runs out of memory':
    "The remedy is a container's memory limit, which needs root and cgroups. test/limits/small-heap.slow.test.ts checks the formula.",
}

/** The errors whose remedy in errors.md is for an operator. */
const ERROR_CODES = [
  'KAFKA_STORAGE_ERROR',
  'LEADER_NOT_AVAILABLE',
  'MESSAGE_TOO_LARGE',
  'NOT_ENOUGH_REPLICAS',
  'OFFSET_OUT_OF_RANGE',
  'POLICY_VIOLATION',
  'TOPIC_AUTHORIZATION_FAILED',
]

const read = (path: string): string => readFileSync(join(REPOSITORY, path), 'utf8')

function listRemedies(): string[] {
  const [union] = /type FindingName =[^]*?\n\n/.exec(read('src/health/finding.ts'))
  const sections = read('docs/operations/recovery.md').match(/(?<=^##+ ).*/gm)
  const symptoms = read('docs/operations/troubleshooting.md')
    .match(/(?<=^\| )(?!Symptom |---)[^|]+/gm)
    .map((cell) => cell.replace(/\(.*\)|`/g, '').trim())
  const codes = ERROR_CODES.filter((code) => read('docs/reference/errors.md').includes(`### \`${code}\``))
  return [...union.match(/(?<=')[\w-]+(?=')/g), ...sections, ...symptoms, ...codes]
}

/** The titles of a file's tests, without those that are skipped. */
function titlesIn(file: string): string[] {
  const text = read(`test/${file}`)
  if (/\.(skip|todo|fails)\b/.test(text)) return []
  return Array.from(text.matchAll(/(?:\bit|\))\(\s*(['"])(.*?)\1,/g), ([, , title]) => title)
}

const TITLED = readdirSync(import.meta.dirname)
  .filter((name) => name.endsWith('.slow.test.ts'))
  .flatMap((name) => titlesIn(`remedies/${name}`))
  .flatMap((title) => Array.from(title.matchAll(/\[(.+?)\] /gy), ([, remedy]) => remedy))
const REMEDIES = listRemedies()

it.each(REMEDIES)('%s has a test that follows it, or else a reason', (remedy) => {
  for (const [file, title] of ELSEWHERE[remedy] ?? []) expect(titlesIn(file), file).toContain(title)
  const isTested = TITLED.includes(remedy) || remedy in ELSEWHERE
  expect(isTested, `Write a test in test/remedies whose title starts with [${remedy}]`).toBe(
    !(remedy in UNTESTED),
  )
})

it('names no remedy that is gone', () => {
  const named = [...TITLED, ...Object.keys(ELSEWHERE), ...Object.keys(UNTESTED)]
  expect(named.filter((remedy) => !REMEDIES.includes(remedy))).toEqual([])
})
