/** Builds earlier releases from the repository's history, for upgrade tests, comparisons and the writer of fixtures. Needs a full clone. */
import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { promisify } from 'node:util'
import { isRunning } from './child-process.ts'
import { REPOSITORY } from './repository.ts'
import { temporaryDirectory } from './temp-directory.ts'

/** The commit of each release, by the highest feature level that it supports. */
export const RELEASES = {
  1: '82460a9',
  2: '1c2432e',
  3: '30c6139c',
  4: '1d916909',
  5: '841124e6',
  6: '3eda55bd',
  7: 'a749782e',
  8: '2a48cd74',
  9: 'f000ed17',
  10: '77cb56f9',
}
export type ReleaseLevel = keyof typeof RELEASES
export const RELEASE_LEVELS = Object.keys(RELEASES).map(Number) as ReleaseLevel[]
export const LAST_LEVEL = RELEASE_LEVELS.at(-1)!
export const LAST_RELEASE = RELEASES[LAST_LEVEL]

/** Lists a build's files, because cleaners of the temporary directory remove single ones. */
const MANIFEST = 'built.json'
const POLL_MS = 200
/** After this many polls, another process's build counts as stuck. */
const POLLS_MAX = 900

const run = promisify(execFile)
const dependencies = realpathSync(join(REPOSITORY, 'node_modules'))

/** @returns The path of its `millrace` command. The libraries are in `../lib`. All tests share these files, so do not change them. */
export async function buildPreviousRelease(level = LAST_LEVEL): Promise<string> {
  // Only the bundles for Node, for which the first release has no script.
  const build =
    level === 1
      ? ['node_modules/vite/bin/vite.js', 'build', '-c', 'vite.node.config.ts', '--logLevel', 'warn']
      : ['scripts/build.js', 'node']
  return join(await buildOnce(RELEASES[level], build), 'dist/cli/main.js')
}

/** @returns The directory with its modules and published declarations, such as `src/index.d.ts`. */
export async function compilePreviousRelease(level = LAST_LEVEL): Promise<string> {
  const build = ['node_modules/typescript/bin/tsc', '-p', 'scripts/tsconfig.build.json', '--noCheck']
  return join(await buildOnce(RELEASES[level], build), 'dist')
}

/** @returns A directory with the last release as a package, with its bundles for Node and browsers. */
export function bundleLastRelease(): Promise<string> {
  return buildOnce(LAST_RELEASE, ['scripts/build.js', 'node', 'browser', 'events', 'ws'])
}

/** @returns A directory with the files of any revision, and its modules in `dist/src`. */
export async function compileCommit(revision: string): Promise<string> {
  const { stdout } = await run('git', ['rev-parse', '--verify', `${revision}^{commit}`], { cwd: REPOSITORY })
  return buildOnce(stdout.trim(), ['scripts/build.js', 'modules'])
}

/** Returns a temporary directory with the files of a commit and this checkout's dependencies. */
export async function extractRelease(
  commit: string,
  directory = temporaryDirectory('previous-release'),
): Promise<string> {
  const archive = join(directory, 'source.tar')
  await run('git', ['archive', '--output', archive, commit], { cwd: REPOSITORY })
  await run('tar', ['-xmf', archive], { cwd: directory })
  rmSync(archive)
  symlinkSync(dependencies, join(directory, 'node_modules'))
  return directory
}

/** A build appears by a rename, so it is whole even if two processes make it. Waiting for the other one only saves work. */
async function buildOnce(commit: string, build: readonly string[]): Promise<string> {
  const inputs = [dependencies, readFileSync(join(REPOSITORY, 'package-lock.json'), 'utf8'), ...build]
  const key = createHash('sha256').update(inputs.join('\n')).digest('hex').slice(0, 12)
  const target = join(cacheDirectory(), `${commit}-${key}`)
  const builder = `${target}.pid`
  for (let polls = 0; polls < POLLS_MAX && !isWhole(target) && !claim(builder); polls++)
    await setTimeout(POLL_MS)
  if (isWhole(target)) return target
  const directory = mkdtempSync(`${target}.`)
  try {
    await extractRelease(commit, directory)
    await run(process.execPath, build, { cwd: directory })
    const built = readdirSync(join(directory, 'dist'), { recursive: true, encoding: 'utf8' })
    const files = [...readdirSync(directory), ...built.map((name) => join('dist', name))]
    writeFileSync(join(directory, MANIFEST), JSON.stringify(files))
    if (existsSync(target) && !isWhole(target)) rmSync(target, { recursive: true, force: true })
    renameSync(directory, target)
  } catch (error) {
    if (!isWhole(target)) throw error
  } finally {
    for (const path of [directory, builder]) rmSync(path, { recursive: true, force: true })
  }
  return target
}

function cacheDirectory(): string {
  const user = process.getuid?.() ?? 0
  const directory = join(tmpdir(), `millrace-releases-${user}`)
  mkdirSync(directory, { recursive: true, mode: 0o755 })
  if (statSync(directory).uid !== user)
    throw new Error(`Cannot keep releases in ${directory}: another user owns it. Remove it, or set TMPDIR`)
  return directory
}

function isWhole(directory: string): boolean {
  const manifest = join(directory, MANIFEST)
  if (!existsSync(manifest)) return false
  return (JSON.parse(readFileSync(manifest, 'utf8')) as string[]).every((name) =>
    existsSync(join(directory, name)),
  )
}

/** False while another running process has claimed the file. */
function claim(file: string): boolean {
  const holder = Number(readFileSync(file, { encoding: 'utf8', flag: 'a+' }))
  if (holder > 0 && isRunning(holder)) return false
  writeFileSync(file, String(process.pid))
  return true
}
