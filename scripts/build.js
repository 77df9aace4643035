/**
 * Builds dist/. Usage: `node scripts/build.js [STEP…]`; without arguments, all steps run. A step is skipped if
 * neither the sources nor its own output changed. Types are checked separately, by `npm run types`.
 */
import { spawnSync } from 'node:child_process'
import { readFileSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { hashSources, readStamp, writeStamp } from './build-stamp.js'
import { copyReachedDeclarations } from './declarations.js'

process.chdir(join(import.meta.dirname, '..'))

const SOURCES = ['src', 'cli', 'bench', 'scripts', 'package.json', 'package-lock.json', 'tsconfig.json']
const COMMAND = join('dist', 'cli', 'main.js')

/** In execution order: the compiler also writes COMMAND, which the `node` step replaces with the bundled command. */
const STEPS = {
  modules: { outputs: ['dist/src', 'dist/cli', 'dist/bench', 'dist/types'], except: COMMAND, run: compile },
  node: { outputs: ['dist/lib', COMMAND], run: () => bundle('scripts/vite.node.config.ts') },
  browser: { outputs: ['dist/browser'], run: () => bundle('scripts/vite.browser.config.ts') },
  console: { outputs: ['dist/console'], run: () => bundle('scripts/vite.console.config.ts') },
  commonjs: { outputs: ['dist/cjs'], run: () => bundle('scripts/vite.node.config.ts', 'commonjs') },
  'browser-cjs': {
    outputs: ['dist/browser-cjs'],
    run: () => bundle('scripts/vite.browser.config.ts', 'commonjs'),
  },
  events: { outputs: ['dist/events'], run: () => bundle('scripts/vite.events.config.ts') },
  ws: { outputs: ['dist/ws'], run: () => bundle('scripts/vite.node.config.ts', 'ws') },
}

/** @param {{ isIntact: boolean }} stamp */
function compile({ isIntact }) {
  // An incremental compilation does not notice missing or edited output files.
  if (!isIntact) rmSync('dist/.tsbuildinfo', { force: true })
  const tsc = join(createRequire(import.meta.url).resolve('typescript-native/package.json'), '../bin/tsc')
  // Further checkers would repeat the work for shared types, and GOGC makes garbage collections rarer. Both save CPU time.
  const flags = ['-p', 'scripts/tsconfig.build.json', '--noCheck', '--checkers', '1']
  const env = { GOGC: '400', ...process.env }
  const { status } = spawnSync(process.execPath, [tsc, ...flags], { stdio: 'inherit', env })
  if (status !== 0) process.exit(1)
  rmSync('dist/types', { recursive: true, force: true })
  copyReachedDeclarations(JSON.parse(readFileSync('package.json', 'utf8')).exports, '.')
}

/** @param {string} configFile @param {string} mode */
async function bundle(configFile, mode = 'production') {
  const { build } = await import('vite')
  await build({ configFile, mode, logLevel: 'warn' })
}

const requested = process.argv.slice(2)
const unknown = requested.find((name) => !Object.hasOwn(STEPS, name))
if (unknown !== undefined) {
  console.error(`Cannot run build step "${unknown}": expected one of ${Object.keys(STEPS).join(', ')}`)
  process.exit(2)
}

// Hashed before the build, so that a file saved during the build triggers the next one.
const sources = hashSources(SOURCES)
for (const [name, step] of Object.entries(STEPS)) {
  if (requested.length > 0 && !requested.includes(name)) continue
  const stamp = readStamp(name, step)
  if (stamp.isIntact && stamp.sources === sources) continue
  await step.run(stamp)
  writeStamp(name, step, sources)
}
