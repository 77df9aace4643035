/** Commands on the test node, which node/node.sh has started. */
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect } from 'vitest'
import { run } from '../../support/child-process.ts'
import { findSamples } from '../../support/markdown.ts'
import { withReason } from '../../support/programs.ts'
import { REPOSITORY } from '../../support/repository.ts'

export const NODE_SCRIPT = join(import.meta.dirname, 'node/node.sh')
/** As in node/common.sh. */
export const NODE_IP = '198.18.2.1'
export const PATIENTLY = { timeout: 300_000, interval: 2000 }
/** A rolling restart alone takes minutes. */
export const STEP_MS_MAX = 900_000

/** `describe` for tests that need a part of the node. Without it they are skipped, with the reason in their name. */
export function describeOn(part: string, name: string, tests: () => void): void {
  const args = [NODE_SCRIPT, 'run', 'sh', '-c', `test -e "$KUBE_TOOLS/node/${part}.started"`]
  const missing = spawnSync('bash', args).status === 0 ? null : `no test node with ${part} is running`
  describe.skipIf(missing !== null)(withReason(name, missing), { timeout: STEP_MS_MAX }, tests)
}

/** A shell on the node, in a directory of its own. */
export class Shell {
  readonly directory: string

  constructor(name: string) {
    this.directory = `$HOME/${name}`
  }

  /** Fills the directory with the files of a commit, or else of the working tree, under the given paths. */
  async checkOut(paths: readonly string[], commit?: string): Promise<void> {
    const output = (command, args) => execFileSync(command, args, { cwd: REPOSITORY, maxBuffer: 2 ** 30 })
    const listed = output('git', ['ls-files', '--cached', '--others', '--exclude-standard', '--', ...paths])
    const files = String(listed).trim().split('\n')
    const archive =
      commit === undefined
        ? output('tar', ['--create', ...files.filter((file) => existsSync(join(REPOSITORY, file)))])
        : output('git', ['archive', commit, ...paths])
    const directories = paths.filter((path) => !path.startsWith(':') && path !== '.')
    await this.succeed(`rm -rf ${directories.join(' ')}; tar --extract --no-same-owner`, archive)
  }

  /** Runs a script up to its first failure. */
  async attempt(script: string, input?: string | Uint8Array) {
    const whole = `mkdir -p "${this.directory}"; cd "${this.directory}"\n${script}`
    const args = [NODE_SCRIPT, 'run', 'bash', '-eo', 'pipefail', '-c', whole]
    const { code, out, err } = await run('bash', args, { input })
    return { code, out: String(out).trim(), err }
  }

  /** Runs a script that must succeed, and returns its output. */
  async succeed(script: string, input?: string | Uint8Array): Promise<string> {
    const { code, out, err } = await this.attempt(script, input)
    expect(code, `${script}\n${out.slice(-1500)}\n${err.slice(-1500)}`).toBe(0)
    return out
  }
}

/** The one sample in a page of docs/operations that contains a text. */
export function sampleWith(page: string, text: string): string {
  const samples = findSamples(readFileSync(join(REPOSITORY, 'docs/operations', page), 'utf8'))
  const found = samples.filter((sample) => sample.text.includes(text))
  expect(found, `samples in ${page} with "${text}"`).toHaveLength(1)
  return found[0].text
}
