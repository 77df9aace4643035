import { createRequire } from 'node:module'
import { join, resolve } from 'node:path'
import { REPOSITORY } from './repository.ts'

/** The build under test. `CANDIDATE` names another built checkout. */
export const CANDIDATE = resolve(process.env.CANDIDATE ?? REPOSITORY, 'dist')

/** Loads a module of that other checkout, such as `index`. @returns Null if there is none. */
export function fromCandidate(module: string) {
  if (process.env.CANDIDATE === undefined) return null
  return createRequire(import.meta.url)(join(CANDIDATE, 'src', `${module}.js`))
}
