/**
 * Records what each build step read and wrote, as content hashes in dist/.stamps. Modification times are not used:
 * a checkout or a copy changes them. Paths are relative to the working directory.
 *
 * @typedef {{ outputs: string[], except?: string }} Step
 */
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const STAMPS = 'dist/.stamps'

/** @param {string[]} paths */
export function hashSources(paths) {
  return hashFiles(paths.flatMap(listFiles))
}

/** The source hash of the step's last successful run, and whether its output is unchanged. @param {string} name @param {Step} step */
export function readStamp(name, step) {
  const file = join(STAMPS, name)
  const [sources, outputs] = existsSync(file) ? readFileSync(file, 'utf8').split(' ') : []
  return { sources, isIntact: outputs === hashOutputs(step) }
}

/** @param {string} name @param {Step} step @param {string} sources */
export function writeStamp(name, step, sources) {
  mkdirSync(STAMPS, { recursive: true })
  writeFileSync(join(STAMPS, name), `${sources} ${hashOutputs(step)}`)
}

/** @param {Step} step */
function hashOutputs({ outputs, except }) {
  return hashFiles(outputs.flatMap(listFiles).filter((file) => file !== except))
}

/** @param {string[]} files */
function hashFiles(files) {
  const hash = createHash('sha256')
  for (const file of files.sort()) hash.update(`\0${file}\0`).update(readFileSync(file))
  return hash.digest('hex')
}

/** @param {string} path @returns {string[]} */
function listFiles(path) {
  const stats = statSync(path, { throwIfNoEntry: false })
  if (stats === undefined) return []
  return stats.isDirectory() ? readdirSync(path).flatMap((name) => listFiles(join(path, name))) : [path]
}
