/**
 * Types the README's commands into this system's shell: cmd.exe on Windows, and otherwise an interactive zsh. Run it in a fresh clone.
 *
 *   node test/systems/readme.mjs start            the line with `npm start` and, while its broker runs, all lines but the tests
 *   node test/systems/readme.mjs test [ARGUMENT…] the line with `npm test`; the arguments go to vitest
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

const START_MS_MAX = 30 * 60_000

const readme = readFileSync('README.md', 'utf8')
const lines = blocksOf('sh').flatMap((block) => block.split(/\r?\n/))
const [mode, ...extra] = process.argv.slice(2)

if (mode === 'test') {
  const output = await run([find('npm test'), ...(extra.length > 0 ? ['--', ...extra] : [])].join(' '))
  assert.match(output, /Tests +\d+ passed/, 'No test has run')
} else {
  assert.equal(mode, 'start', 'Cannot run the README: expected start or test')
  const broker = type(find('npm start'))
  for (const endMs = Date.now() + START_MS_MAX; !broker.output.includes('Stop it'); await sleep(200))
    assert.ok(broker.child.exitCode === null && Date.now() < endMs, 'The broker did not start')
  if (process.env.UNDER_WINE) enterProject()
  const outputs = new Map()
  for (const line of lines.filter((line) => !/npm (start|test)/.test(line)))
    outputs.set(line, await run(line, false))
  const consumed = new Set(outputs.get(find('millrace consume')).split(/\r?\n/))
  assert.deepEqual(
    readme.split(/\r?\n/).filter((line) => !consumed.has(line)),
    [],
    'Some lines of the README did not come back',
  )
}
console.log(`The README's commands work on ${process.platform}`)
process.exit(0) // The broker ends with the namespace of the script that started this one.

/** In the clone, npx needs a link, which Wine cannot make. This is a project in which npx finds the clone's command as a batch file. */
function enterProject() {
  const main = resolve('dist/cli/main.js')
  process.chdir(mkdtempSync(join(tmpdir(), 'my project ')))
  writeFileSync('package.json', '{}')
  writeFileSync('README.md', readme)
  mkdirSync('node_modules/.bin', { recursive: true })
  writeFileSync('node_modules/.bin/millrace', '') // npx looks for this name, and cmd.exe then runs the batch file.
  writeFileSync('node_modules/.bin/millrace.cmd', `@node "${main}" %*\r\n`)
}

function blocksOf(language) {
  const blocks = readme.matchAll(new RegExp(`^\`\`\`${language}\\r?\\n(.*?)^\`\`\``, 'gms'))
  return [...blocks].map(([, block]) => block.trim())
}

function find(words) {
  const line = lines.find((line) => line.includes(words))
  assert.ok(line !== undefined, `The README has no command with "${words}"`)
  return line
}

function type(line, isShown = true) {
  console.log(`> ${line}`)
  const isWindows = process.platform === 'win32'
  // Without a terminal of its own, an interactive zsh would read the developer's instead of its input.
  const child = isWindows ? spawn(line, { shell: true }) : spawn('zsh', ['-f', '-i'], { detached: true })
  child.stdin.end(isWindows ? '' : `${line}\nexit\n`)
  const typed = { child, output: '' }
  child.stderr.pipe(process.stderr)
  child.stdout.setEncoding('utf8').on('data', (text) => {
    typed.output += text
    if (isShown) process.stdout.write(text)
  })
  return typed
}

async function run(line, isShown = true) {
  const typed = type(line, isShown)
  const [code] = await once(typed.child, 'close')
  assert.equal(code, 0, `"${line}" failed`)
  return typed.output
}
