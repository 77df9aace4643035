/** docs/operations/health.md has a row for every health finding and every alert, and for nothing else. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { findTable } from './support/markdown.ts'
import { REPOSITORY } from './support/repository.ts'

const read = (path) => readFileSync(join(REPOSITORY, path), 'utf8')

function namesWithRemedy(heading, column) {
  const section = read('docs/operations/health.md').split(`# ${heading}\n`)[1]
  return findTable(section, [column, 'Meaning', 'What to do'])
    .filter((cells) => !cells.includes(''))
    .map(([name]) => name.replaceAll('`', ''))
    .sort()
}

it('says what to do for each health finding', () => {
  const [union] = /type FindingName =[^]*?\n\n/.exec(read('src/health/finding.ts'))
  expect(namesWithRemedy('Findings', 'Finding')).toEqual(union.match(/(?<=')[\w-]+(?=')/g).sort())
})

it('says what to do for each alert, under its severity', () => {
  const rules = read('deploy/prometheus/alerts.yml').matchAll(/- alert: (\w+)[^]*?severity: (\w+)/g)
  const listed = ['Critical', 'Warning'].flatMap((heading) =>
    namesWithRemedy(heading, 'Alert').map((name) => `${heading.toLowerCase()} ${name}`),
  )
  expect(listed).toEqual(Array.from(rules, ([, name, severity]) => `${severity} ${name}`).sort())
})
