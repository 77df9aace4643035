/** Rewrites every page and table in docs/ that is generated from the source. The tests that check them do that with UPDATE_DOCS=1. */
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

process.chdir(join(import.meta.dirname, '..'))

/** @param {string[]} args */
function node(...args) {
  const { status } = spawnSync(process.execPath, args, {
    stdio: 'inherit',
    env: { ...process.env, UPDATE_DOCS: '1' },
  })
  if (status !== 0) process.exit(1)
}

const tests = readdirSync('test', { recursive: true, encoding: 'utf8' })
  .map((name) => `test/${name.replaceAll('\\', '/')}`)
  .filter((file) => file.endsWith('.test.ts') && !file.includes('/node_modules/'))
  .filter((file) => readFileSync(file, 'utf8').includes("process.env['UPDATE_DOCS']"))

node('node_modules/vitest/vitest.mjs', 'run', ...tests)
node('node_modules/typedoc/bin/typedoc', '--options', 'scripts/typedoc.json', '--tsconfig', 'tsconfig.json')
node('node_modules/prettier/bin/prettier.cjs', '--write', '--log-level', 'warn', 'docs')
