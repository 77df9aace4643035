/** What made Next.js fail, checked in the built files. next.long.test.ts runs Next.js itself. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { REPOSITORY } from '../support/repository.ts'

const read = (file) => readFileSync(join(REPOSITORY, 'dist', file), 'utf8')

it('gives a bundler no native package and no computed URL to follow from the library', () => {
  const files = new Set(['index.js', 'node.js', 'client.js', 'kafkajs.js'])
  const traps = []
  for (const file of files) {
    const code = read(`lib/${file}`)
    for (const [, name] of code.matchAll(/(?:from |import ?\(?)"\.\/(.*?)"/g)) files.add(name)
    for (const [trap] of code.matchAll(/createRequire\(.*|new URL\(.*, (?:here|import\.meta\.url)\)/g))
      traps.push(`${file}: ${trap}`)
  }
  expect(files).toContain('shared-start-broker.js')
  expect(traps).toEqual([])
})

it('leads a file tracer from the bundled ws to the installed one, which Node loads', () => {
  expect(read('ws/index.js')).toMatch(/const url = new URL\("\.\/installed\.js", import\.meta\.url\)/)
  expect(read('ws/installed.js')).toContain("from 'ws'")
})
