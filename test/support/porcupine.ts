/** Runs the linearizability checker of test/support/porcupine/, which it builds with Go on first use. */
import { execFileSync, spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { REPOSITORY } from './repository.ts'
import { temporaryDirectory } from './temp-directory.ts'

export const go = {
  name: 'go',
  command: 'go',
  missing: spawnSync('go', ['version']).status === 0 ? null : 'go is not in the PATH',
}

/** Call it in a test or a hook. @returns A function from histories by name to `Ok`, `Illegal` or `Unknown` by name. */
export function buildPorcupine() {
  const program = join(temporaryDirectory('porcupine'), 'porcupine')
  execFileSync('go', [
    'build',
    '-C',
    join(REPOSITORY, 'test/support/porcupine'),
    '-buildvcs=false',
    '-o',
    program,
  ])
  return (histories) =>
    JSON.parse(execFileSync(program, { input: JSON.stringify(histories), encoding: 'utf8' }))
}
