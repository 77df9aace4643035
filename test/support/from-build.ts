/**
 * Has tests load the product as it was built, by Node itself: to transform the sources anew for each process takes longer than most of
 * the tests. For the configurations of vitest.
 */
import { existsSync } from 'node:fs'
import { join, relative, resolve } from 'node:path'
import { normalizePath, type Plugin } from 'vite'
import { REPOSITORY } from './repository.ts'

/** What Node is to load. From the repository on: that may lie in a folder with any name, such as `/build/src/millrace`. */
export const BUILT = new RegExp(
  `^(file:///?)?${normalizePath(REPOSITORY).replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')}/(build|dist)/(src|cli|bench)/`,
)

/** @param folder - Of the build. A module that is not in it is taken from its source. */
export function fromBuild(folder: 'build' | 'dist'): Plugin {
  return {
    name: 'from-build',
    enforce: 'pre',
    resolveId(source, importer) {
      if (!source.startsWith('.') || !source.endsWith('.ts') || importer === undefined) return null
      const path = normalizePath(relative(REPOSITORY, resolve(importer, '..', source)))
      if (!/^(src|cli|bench)\//.test(path)) return null
      const file = join(REPOSITORY, folder, path.replace(/ts$/, 'js'))
      return existsSync(file) ? normalizePath(file) : null
    },
  }
}
