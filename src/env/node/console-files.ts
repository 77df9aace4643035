/**
 * Reads the console's files from dist/console on first use, so that they cost nothing at startup. Each is then kept in
 * memory, and all responses share that copy.
 */
import { createHash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { promisify } from 'node:util'
import type { ConsoleFile } from '../console-files.ts'
import { siblingUrl } from './sibling-url.ts'

const cache = new Map<string, Promise<ConsoleFile>>()

export async function readConsoleFile(name: string): Promise<ConsoleFile | null> {
  const file = cache.get(name) ?? load(name)
  cache.set(name, file)
  try {
    return await file
  } catch (error) {
    cache.delete(name)
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
    throw error
  }
}

async function load(name: string): Promise<ConsoleFile> {
  const here = import.meta.url
  // An application that bundles the broker may have no module URL, and has no console files.
  if (!URL.canParse(here)) throw Object.assign(new Error(`Cannot locate ${name}`), { code: 'ENOENT' })
  const bytes = await readFile(siblingUrl(directoryFrom(here) + name, here))
  const { gzip } = await import('node:zlib')
  return {
    bytes,
    gzipped: await promisify(gzip)(bytes),
    digest: createHash('sha256').update(bytes).digest('base64url'),
  }
}

/**
 * The relative path from this module to dist/console. It depends on whether the module runs as source, as compiled by tsc, or in
 * a bundle in dist/lib or dist/cjs.
 */
function directoryFrom(moduleUrl: string): string {
  if (moduleUrl.endsWith('/env/node/console-files.ts')) return '../../../dist/console/'
  if (moduleUrl.endsWith('/env/node/console-files.js')) return '../../../console/'
  return '../console/'
}
