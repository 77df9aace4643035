/** What the tests of deploy/ share. test/support/install-deploy-tools.sh installs their tools. */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Program } from '../../support/programs.ts'
import { REPOSITORY } from '../../support/repository.ts'

export const DEPLOY = join(REPOSITORY, 'deploy')
export const PATIENTLY = { timeout: 90_000, interval: 100 }

export function tool(name: string, versionArgument = '--version'): Program {
  // Only Linux routes all of 127.0.0.0/8 to loopback.
  if (process.platform !== 'linux') return { name, command: name, missing: 'the test needs Linux' }
  const isThere = spawnSync(name, [versionArgument], { stdio: 'ignore' }).status === 0
  return { name, command: name, missing: isThere ? null : `${name} is not in the PATH` }
}

/** The first block of commands under a heading of the manual's page on upgrades. */
export function upgradeCommands(heading: string): string {
  const page = readFileSync(join(REPOSITORY, 'docs/operations/upgrade.md'), 'utf8')
  return new RegExp(`^### ${heading}$[^]*?^\`\`\`sh\n([^]*?)^\`\`\``, 'm').exec(page)![1]!
}

/** The first program that is missing, if any. */
export function allOf(programs: readonly Program[]): Program {
  return programs.find(({ missing }) => missing !== null) ?? programs[0]!
}
