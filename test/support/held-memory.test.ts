import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { run } from './child-process.ts'
import { stripTypes } from './strip-types.ts'

/** Drops an object while V8 optimizes a closure that refers to it. */
const PROGRAM = `
  const optimize = runInNewContext(
    '(f) => { %PrepareFunctionForOptimization(f); f(); f(); %OptimizeFunctionOnNextCall(f, "concurrent"); f() }',
  )
  const reference = ((dropped) => (optimize(() => dropped.count++), new WeakRef(dropped)))({ count: 0 })
  await new Promise(setImmediate)
  collectGarbage()
  console.log(reference.deref() === undefined ? 'freed' : 'held')
`

it('collectGarbage() frees what only a job of the optimizing compiler holds', async () => {
  const source = stripTypes(readFileSync(join(import.meta.dirname, 'held-memory.ts'), 'utf8'))
  const flags = ['--concurrent-recompilation-delay=500', '--input-type=module']
  const { out, err } = await run(process.execPath, flags, { input: source + PROGRAM })
  expect(out.toString().trim(), err).toBe('freed')
})
