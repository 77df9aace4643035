import { join } from 'node:path'

/** Rolldown's `inject` option for jsdom-globals.js. */
export const JSDOM_GLOBALS = Object.fromEntries(
  ['TextEncoder', 'TextDecoder', 'crypto', 'MessageChannel'].map((name): [string, [string, string]] => [
    name,
    [join(import.meta.dirname, 'jsdom-globals.js'), name],
  ]),
)
