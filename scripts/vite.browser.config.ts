// The browser's bundle: one file without dependencies, nothing of Node; codecs are files beside it, loaded when first met.
import { join } from 'node:path'
import { defineConfig, mergeConfig, type Plugin, type UserConfig } from 'vite'
import { JSDOM_GLOBALS } from './jsdom-inject.ts'
import { PLATFORM_DECODER } from './platform-decoder.ts'

/** Pages may forbid to compile strings, and report even the attempt: their bundle is built without what would. */
const INTERPRETED = join(import.meta.dirname, '../src/protocol/schema/engine-interpreted.ts')

/** A page cannot send the requests that brokers accept only from each other, so their declarations are left out. */
const withoutPeerApis: Plugin = {
  name: 'without-peer-apis',
  enforce: 'pre',
  transform(code, id) {
    if (!id.endsWith('/src/protocol/apis.ts')) return null
    // Blanks keep the positions of the source map.
    return { code: code.replace(/\w+: peerApi\([^)]*\),/g, (entry) => entry.replace(/./g, ' ')), map: null }
  },
}

const common: UserConfig = {
  plugins: [withoutPeerApis],
  publicDir: false,
  resolve: { alias: [{ find: /^(\.|.*\/protocol\/schema)\/engine\.ts$/, replacement: INTERPRETED }] },
  build: {
    emptyOutDir: false,
    target: 'es2022',
    reportCompressedSize: false,
    // The message declarations are constant, and are checked whenever Node loads them.
    rolldownOptions: {
      treeshake: {
        manualPureFunctions: ['checkMessage'],
        moduleSideEffects: [{ test: /protocol[\\/]messages/, sideEffects: false }],
      },
    },
  },
}

const modules: UserConfig = {
  resolve: { alias: [PLATFORM_DECODER] },
  build: {
    lib: { entry: 'src/browser.ts', formats: ['es'], fileName: () => 'millrace.js' },
    outDir: 'dist/browser',
    sourcemap: true,
    minify: true,
    // Without hashes, so that one build replaces the files of the one before.
    rolldownOptions: {
      output: {
        chunkFileNames: '[name].js',
        minify: true,
        // Otherwise each lazily loaded module splits what it shares into further files, which a page must all load at first.
        codeSplitting: { groups: [{ name: 'client', tags: ['$initial'] }] },
      },
    },
  },
}

/** For Jest, which cannot require an ES module. */
const commonjs: UserConfig = {
  build: {
    lib: { entry: 'src/browser.ts', formats: ['cjs'], fileName: () => 'millrace.cjs' },
    outDir: 'dist/browser-cjs',
    rolldownOptions: {
      transform: { inject: JSDOM_GLOBALS },
      output: { chunkFileNames: '[name].cjs', dynamicImportInCjs: false },
    },
  },
}

export default defineConfig(({ mode }) => mergeConfig(common, mode === 'commonjs' ? commonjs : modules))
