/**
 * Chooses between compiled and interpreted codecs. They are interpreted only if the host forbids compiling strings
 * (`--disallow-code-generation-from-strings`), which can be detected only by trying.
 *
 * The browser build replaces this file with `engine-interpreted.ts` (scripts/vite.browser.config.ts). In a browser, the attempt
 * is reported as a violation of the page's Content-Security-Policy, even if the exception is caught.
 */
import { compileCodec } from './compile.ts'
import type { Codec, Message } from './fields.ts'
import { interpretCodec } from './interpreter.ts'

/** Whether this host lets us compile. */
export const canCompile: boolean = tryToCompile()

/** Makes the codec of `message` in `version`, one of its versions. */
export function codecFor(message: Message, version: number): Codec {
  return canCompile ? compileCodec(message, version) : interpretCodec(message, version)
}

function tryToCompile(): boolean {
  try {
    // eslint-disable-next-line @typescript-eslint/no-implied-eval -- the one way to find out
    return typeof new Function('return 0') === 'function'
  } catch {
    return false // the host forbids compiling strings, which is not an error
  }
}
