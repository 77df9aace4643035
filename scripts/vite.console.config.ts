// The web console: one script with the codecs inlined, so that an open page never needs the broker that served it again.
// The file names are fixed; src/broker/network/console-page.ts lists them.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { defineConfig, type Plugin } from 'vite'
import { PLATFORM_DECODER } from './platform-decoder.ts'

/** The page's policy forbids compiling strings. */
const INTERPRETED = join(import.meta.dirname, '../src/protocol/schema/engine-interpreted.ts')

/** Files that no module imports. */
const COPIED = {
  'millrace-console.svg': new URL('../src/console/logo.svg', import.meta.url),
  'LICENSE-Inter.txt': new URL(import.meta.resolve('@fontsource-variable/inter/LICENSE')),
}

const copyFiles: Plugin = {
  name: 'copy-files',
  generateBundle() {
    for (const [fileName, url] of Object.entries(COPIED))
      this.emitFile({ type: 'asset', fileName, source: readFileSync(url) })
  },
}

export default defineConfig({
  base: './',
  publicDir: false,
  plugins: [copyFiles],
  resolve: {
    alias: [{ find: /^(\.|.*\/protocol\/schema)\/engine\.ts$/, replacement: INTERPRETED }, PLATFORM_DECODER],
  },
  // A test runner's NODE_ENV must not select React's development build.
  define: { 'process.env.NODE_ENV': '"production"' },
  oxc: { jsx: { development: false } },
  build: {
    outDir: 'dist/console',
    emptyOutDir: false,
    target: 'es2022',
    cssCodeSplit: false,
    modulePreload: false,
    reportCompressedSize: false,
    chunkSizeWarningLimit: 2000,
    license: { fileName: 'LICENSES.md' },
    rolldownOptions: {
      input: 'src/console/main.tsx',
      checks: { pluginTimings: false },
      // The libraries mark their modules with "use client", which only matters to server rendering.
      onLog: (level, log, print) => (log.code === 'MODULE_LEVEL_DIRECTIVE' ? undefined : print(level, log)),
      output: {
        codeSplitting: false,
        entryFileNames: 'millrace-console.js',
        assetFileNames: 'millrace-console[extname]',
      },
    },
  },
})
