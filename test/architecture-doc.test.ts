/** The layer table of docs/development/layers.md is the one that architecture.test.ts enforces. `npm run generate` rewrites it. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { LAYERS } from './support/layers.ts'
import { findTable, replaceTable } from './support/markdown.ts'
import { REPOSITORY } from './support/repository.ts'

const PAGE = join(REPOSITORY, 'docs/development/layers.md')
const HEADER = ['layer', 'folder', 'what lives there', 'may import']

it('prints the layer table that the architecture test enforces', () => {
  const inCode = (names) => names.map((name) => `\`${name}\``).join(', ')
  const rows = LAYERS.map(({ level, folders, purpose, mayImport }) => [
    level === null ? '' : String(level),
    inCode(folders.map((folder) => (folder.endsWith('.ts') ? folder : `${folder}/`))),
    purpose,
    inCode(mayImport),
  ])
  if (process.env['UPDATE_DOCS'] === '1')
    writeFileSync(PAGE, replaceTable(readFileSync(PAGE, 'utf8'), HEADER, rows))
  expect(findTable(readFileSync(PAGE, 'utf8'), HEADER)).toEqual(rows)
})
