import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { findAnchors, findLinks } from '../support/markdown.ts'
import { REPOSITORY } from '../support/repository.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'
import { succeed } from './installation.ts'

it('docs/api is what `npm run docs` writes', { timeout: 600_000 }, async () => {
  const [stored, fresh] = [join(REPOSITORY, 'docs/api'), temporaryDirectory('api')]
  await succeed(REPOSITORY, 'npm', 'run', 'docs', '--', '--out', fresh)

  const pages = readdirSync(fresh)
  expect(readdirSync(stored)).toEqual(pages)
  const read = (directory, page) => readFileSync(join(directory, page), 'utf8')
  expect(pages.filter((page) => read(stored, page) !== read(fresh, page))).toEqual([])

  const anchors = new Map(
    pages.map((page) => {
      const text = read(fresh, page)
      return [
        page,
        new Set([...findAnchors(text), ...Array.from(text.matchAll(/<a id="(.*?)"/g), ([, id]) => id)]),
      ]
    }),
  )
  const broken = pages.flatMap((page) =>
    findLinks(read(fresh, page)).filter(({ target }) => {
      const [file, anchor] = target.split('#')
      return anchor !== undefined && anchors.get(file || page)?.has(anchor) === false
    }),
  )
  expect(broken).toEqual([])
})
