/** Runs the last release's own tests of public behaviour against this checkout (docs/development/test-suites.md#release-gate). */
import { cpSync, existsSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect } from 'vitest'
import { run } from '../support/child-process.ts'
import { extractRelease, LAST_RELEASE } from '../support/previous-release.ts'
import { REPOSITORY } from '../support/repository.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

/** Their tests use the command, the packages or the protocol. The simulator and the other support code are this checkout's. */
const PUBLIC_FOLDERS = [
  'broker/authentication',
  'broker/authorization',
  'cli',
  'client',
  'e2e',
  'node',
  'security',
].map((name) => `test/${name}`)

/** Internal modules that those tests import and that have moved since: the old text and the new. */
const MOVED: Record<string, string> = {}

/** Tests of the last release that fail now. A change that users can notice is also listed in the upgrade notes or the changelog. */
const EXCEPTIONS: { file: string; title: RegExp; reason: string; mayPass?: true }[] = []

/** @param coverage - `all`, or `changed`: only the tests that this checkout does not run unchanged anyway. */
export async function expectReleasedTestsToPass(coverage) {
  const release = await extractRelease(LAST_RELEASE)
  const modules = PUBLIC_FOLDERS.flatMap((folder) =>
    readdirSync(join(release, folder), { recursive: true }).map((name) => join(folder, name)),
  ).filter((file) => file.endsWith('.ts'))
  const files = modules.filter((file) => /(?<!\.slow|\.long)\.test\.ts$/.test(file))
  expect(files.length).toBeGreaterThan(50)
  const chosen = files.filter((file) => coverage === 'all' || hasChanged(release, file))
  if (chosen.length === 0) return

  const root = temporaryDirectory('release-gate')
  for (const name of ['test', 'vitest.config.ts', 'package.json', 'tsconfig.json'])
    cpSync(join(REPOSITORY, name), join(root, name), {
      recursive: true,
      filter: (path) => !path.endsWith('node_modules'),
    })
  for (const name of readdirSync(REPOSITORY))
    if (!existsSync(join(root, name))) symlinkSync(join(REPOSITORY, name), join(root, name))
  for (const folder of PUBLIC_FOLDERS) cpSync(join(release, folder), join(root, folder), { recursive: true })
  for (const file of modules) {
    const text = readFileSync(join(root, file), 'utf8')
    writeFileSync(
      join(root, file),
      Object.entries(MOVED).reduce((moved, paths) => moved.replaceAll(...paths), text),
    )
  }

  const report = join(root, 'report.json')
  const flags = [
    '--mode',
    import.meta.env.MODE,
    '--maxWorkers=2',
    '--reporter=json',
    `--outputFile=${report}`,
  ]
  const vitest = join(REPOSITORY, 'node_modules/vitest/vitest.mjs')
  const { err } = await run(process.execPath, [vitest, 'run', ...flags, ...chosen], {
    cwd: root,
    // The release has passed with its default seeds, and its tests cannot be corrected.
    env: { SEED: undefined },
  })
  expect(existsSync(report), err).toBe(true)
  const { testResults } = JSON.parse(readFileSync(report, 'utf8'))
  expect(testResults).toHaveLength(chosen.length)
  const failures = testResults.flatMap(({ name, status, message, assertionResults }) => {
    const file = chosen.find((path) => name.endsWith(path))
    const failed = assertionResults.filter((result) => result.status === 'failed')
    if (status === 'failed' && failed.length === 0) return [{ file, title: 'the file as a whole', message }]
    return failed.map(({ fullName, failureMessages }) => ({
      file,
      title: fullName,
      message: failureMessages[0].slice(0, 400),
    }))
  })
  const covers = (exception, { file, title }) => exception.file === file && exception.title.test(title)
  expect(failures.filter((failure) => !EXCEPTIONS.some((exception) => covers(exception, failure)))).toEqual(
    [],
  )
  const unused = EXCEPTIONS.filter(
    (exception) => !exception.mayPass && !failures.some((failure) => covers(exception, failure)),
  )
  expect(unused, 'exceptions that are not needed').toEqual([])
}

/** Whether the file differs here, or one that it imports from the public folders. */
function hasChanged(release, file, seen = new Set()) {
  if (seen.has(file) || !PUBLIC_FOLDERS.some((folder) => file.startsWith(`${folder}/`))) return false
  seen.add(file)
  const text = readFileSync(join(release, file), 'utf8')
  if (!existsSync(join(REPOSITORY, file)) || readFileSync(join(REPOSITORY, file), 'utf8') !== text)
    return true
  return [...text.matchAll(/^(?:import|}) .*from '(\.[^']+\.ts)'$/gm)].some(([, path]) =>
    hasChanged(release, join(dirname(file), path), seen),
  )
}
