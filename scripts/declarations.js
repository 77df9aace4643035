/** Selects the declarations that a package ships. The compiler writes one for every module, and the exports reach few of them. */
import { cpSync, readFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'

const COMPILED = 'dist/src'
const PUBLISHED = 'dist/types'

/**
 * @param {Record<string, { types?: string }>} exports - The field of that name in the package's manifest.
 * @param {string} root - The directory of the package.
 */
export function copyReachedDeclarations(exports, root) {
  const entries = Object.values(exports).flatMap(({ types }) => types ?? [])
  const files = new Set(entries.map((entry) => relative(PUBLISHED, entry)))
  for (const file of files) {
    const source = join(COMPILED, file)
    cpSync(source, join(root, PUBLISHED, file))
    const text = readFileSync(source, 'utf8')
    for (const [, path] of text.matchAll(/(?:\bfrom |\bimport ?\(?)["'](\.[^"']*)\.ts["']/g))
      files.add(join(dirname(file), `${path}.d.ts`))
  }
}
