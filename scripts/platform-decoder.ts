import { fileURLToPath } from 'node:url'
import type { Alias } from 'vite'

/**
 * Replaces the decoders of `@exodus/bytes` with its edition over the platform's `TextDecoder`, which has a few lines and imports
 * nothing of Node. Both decode UTF-8 and UTF-16 alike. The CommonJS bundles keep the decoders, because jsdom has no `TextDecoder`.
 */
export const PLATFORM_DECODER: Alias = {
  find: '@exodus/bytes/encoding-lite.js',
  replacement: fileURLToPath(
    new URL('encoding-browser.browser.js', import.meta.resolve('@exodus/bytes/encoding-browser.js')),
  ),
}
