import { readFileSync } from 'node:fs'
import { basename, join } from 'node:path'

/** The modules of `src/` that the package in a checkout exports, such as `index` and `client`. */
export function entryPointsOf(checkout: string): string[] {
  const { exports } = JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8'))
  return Object.values(exports).flatMap(({ types }) => (types === undefined ? [] : basename(types, '.d.ts')))
}
