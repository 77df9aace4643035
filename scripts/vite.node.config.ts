// The bundles for Node, selected by mode: ES modules (the default), `commonjs` and `ws`; `client` and `client-commonjs` for pack-client.js.
// docs/development/decisions/0008-few-files-for-node.md explains each.
import { execFileSync } from 'node:child_process'
import { chmodSync, existsSync } from 'node:fs'
import { builtinModules } from 'node:module'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { defineConfig, esmExternalRequirePlugin, mergeConfig, normalizePath, type UserConfig } from 'vite'
import { JSDOM_GLOBALS } from './jsdom-inject.ts'
import { PLATFORM_DECODER } from './platform-decoder.ts'

const LIBRARY = ['index', 'client', 'node', 'testing', 'kafkajs', 'opentelemetry', 'protocol']
const CLIENT_LIBRARY = ['node', 'kafkajs', 'opentelemetry']
/** Bundled into the client's package: installed, they have many times the size of the code that it uses. */
const LARGE_PACKAGES = [
  ...['diff', 'long', 'pako', 'protobufjs'],
  ...['ajv', 'fast-deep-equal', 'fast-uri', 'json-schema-traverse'],
]
const RECORDS_WORKER = 'src/node/records-worker.ts'
const SCHEMA_WORKER = 'src/node/schema-worker.ts'
const REAL_TIMERS = normalizePath(resolve('scripts/real-timers.js'))
const TIMERS = [
  'setTimeout',
  'clearTimeout',
  'setInterval',
  'clearInterval',
  'setImmediate',
  'clearImmediate',
]

/** The library for test certificates, with all that it imports: an installation need not hoist those packages. */
const X509 = [/^@peculiar\//, 'asn1js', 'tslib', 'tsyringe']

const WS_WITHOUT_ADDONS = {
  'process.env.WS_NO_BUFFER_UTIL': 'true',
  'process.env.WS_NO_UTF_8_VALIDATE': 'true',
}

/** For src/base/build-info.ts. */
function findCommit(): string {
  const given = process.env['BUILD_COMMIT'] ?? ''
  if (given !== '') return given
  // Otherwise git would describe a repository that this directory happens to lie in.
  if (!existsSync('.git')) return 'unknown'
  const git = (...args: string[]): string =>
    execFileSync('git', args, { encoding: 'utf8', stdio: 'pipe' }).trim()
  try {
    const isChanged = git('status', '--porcelain', '--untracked-files=no') !== ''
    return git('rev-parse', '--short', 'HEAD') + (isChanged ? '+changes' : '')
  } catch {
    return 'unknown' // git is not installed.
  }
}

const common: UserConfig = {
  define: { BUILD_COMMIT: JSON.stringify(findCommit()) },
  publicDir: false,
  build: {
    ssr: true,
    target: 'node26',
    reportCompressedSize: false,
    rolldownOptions: {
      transform: {
        // A test runner's fake timers replace the globals. Clients and embedded brokers must keep running.
        inject: {
          ...Object.fromEntries(
            TIMERS.map((name): [string, [string, string]] => [name, [REAL_TIMERS, name]]),
          ),
          performance: ['node:perf_hooks', 'performance'],
        },
      },
      output: {
        minifyInternalExports: false,
        keepNames: true,
        // Keep lines and names for stack traces. One non-ASCII character would double a file's size in memory.
        comments: false,
        minify: { compress: false, mangle: false, codegen: { removeWhitespace: false, asciiOnly: true } },
      },
    },
  },
}

interface ModuleGraph {
  getModuleInfo(
    id: string,
  ): { readonly importedIds: readonly string[]; readonly dynamicallyImportedIds: readonly string[] } | null
}

/** The modules that each entry point loads. */
const imports = { 'at once': new Map<string, Set<string>>(), ever: new Map<string, Set<string>>() }

/** A module's ID has forward slashes on Windows too. */
const idOf = (file: string): string => normalizePath(resolve(file))

function isLoadedBy(
  entry: string,
  id: string,
  graph: ModuleGraph,
  when: keyof typeof imports = 'at once',
): boolean {
  let ids = imports[when].get(entry)
  if (ids === undefined) {
    ids = new Set([idOf(entry)])
    for (const one of ids) {
      const { importedIds = [], dynamicallyImportedIds = [] } = graph.getModuleInfo(one) ?? {}
      for (const next of importedIds.concat(when === 'ever' ? dynamicallyImportedIds : [])) ids.add(next)
    }
    imports[when].set(entry, ids)
  }
  return ids.has(id)
}

/** Keeps what `import 'millrace'` loads in a few files; by default, every dynamic import splits it further. */
function chunkOf(id: string, graph: ModuleGraph): string | null {
  // The client's package has no such entry point.
  if (graph.getModuleInfo(idOf('src/index.ts')) === null)
    return id !== idOf('src/node.ts') && isLoadedBy('src/node.ts', id, graph) ? 'client' : null
  if (id === idOf('src/index.ts') || !isLoadedBy('src/index.ts', id, graph)) return null
  const isPortable = isLoadedBy('src/client.ts', id, graph)
  if (isLoadedBy(RECORDS_WORKER, id, graph)) return isPortable ? 'core' : 'core-node'
  if (isLoadedBy('src/protocol.ts', id, graph)) return 'protocol'
  // Also what a client loads later: an import from the `node` chunk would bring the broker into its bundle.
  if (isLoadedBy('src/client.ts', id, graph, 'ever')) return 'client'
  return isLoadedBy('src/node.ts', id, graph, 'ever') ? 'client-node' : 'node'
}

const modules: UserConfig = {
  resolve: { alias: [PLATFORM_DECODER] },
  // npx sets the executable bit only the first time it sees a checkout.
  plugins: [{ name: 'executable', writeBundle: () => chmodSync('dist/cli/main.js', 0o755) }],
  // Resolving these small packages at every start takes longer than running them.
  ssr: { noExternal: ['crc-32', 'fastq', 'reusify', 'properties-file'] },
  build: {
    license: { fileName: 'lib/LICENSES.md' },
    outDir: 'dist',
    emptyOutDir: false,
    rolldownOptions: {
      // The message declarations are constants, and every test that runs from source checks them.
      treeshake: { manualPureFunctions: ['checkMessage'] },
      input: {
        'cli/main': 'cli/main.ts',
        'lib/records-worker': RECORDS_WORKER,
        'lib/schema-worker': SCHEMA_WORKER,
        'lib/metronome': 'bench/core/metronome.ts',
        ...Object.fromEntries(LIBRARY.map((name) => [`lib/${name}`, `src/${name}.ts`])),
      },
      output: {
        entryFileNames: '[name].js',
        // No hashes: each build overwrites the previous files, and a running broker may still load some of them.
        chunkFileNames: 'lib/shared-[name].js',
        codeSplitting: {
          includeDependenciesRecursively: false,
          groups: [{ name: chunkOf, debugName: 'startup' }],
        },
        // package.json maps this name to the ws package for Node, and to dist/ws for bundlers.
        paths: { ws: '#ws' },
      },
    },
  },
}

/**
 * For loaders that cannot require an ES module, such as Jest's. Includes the dependencies that have no CommonJS build, and those
 * that fail under jsdom: ws is a stub there, and protobufjs finds no TextDecoder.
 */
const commonjs: UserConfig = {
  ssr: {
    noExternal: [
      '@exodus/bytes',
      '@noble/hashes',
      'jose',
      '@hpcc-js/wasm-zstd',
      'zstddec',
      'ws',
      'protobufjs',
      'long',
      ...X509,
    ],
  },
  define: WS_WITHOUT_ADDONS,
  build: {
    outDir: 'dist/cjs',
    license: { fileName: 'LICENSES.md' },
    rolldownOptions: {
      transform: { inject: JSDOM_GLOBALS },
      input: {
        'records-worker': RECORDS_WORKER,
        'schema-worker': SCHEMA_WORKER,
        ...Object.fromEntries(LIBRARY.map((name) => [name, `src/${name}.ts`])),
      },
      output: {
        format: 'cjs',
        entryFileNames: '[name].cjs',
        chunkFileNames: 'shared-[name].cjs',
        dynamicImportInCjs: false,
      },
    },
  },
}

/** ws as an ES module: its `require('events')` throws in an application that esbuild has bundled as ESM. */
const ws: UserConfig = {
  ssr: { noExternal: true },
  plugins: [
    esmExternalRequirePlugin({ external: [...builtinModules] }),
    {
      name: 'installed-ws',
      generateBundle() {
        this.emitFile({ type: 'asset', fileName: 'installed.js', source: "export * from 'ws'\n" })
      },
    },
  ],
  define: WS_WITHOUT_ADDONS,
  build: {
    outDir: 'dist/ws',
    license: { fileName: 'LICENSES.md' },
    rolldownOptions: {
      input: { index: fileURLToPath(import.meta.resolve('ws')) },
      // The `node` platform adds createRequire(import.meta.url), which throws in a CommonJS bundle.
      platform: 'neutral',
      // A file tracer, as for Next.js's standalone output, resolves `#ws` to this copy, but Node then loads the installed ws.
      // Tracers follow this URL to it, but only if it is assigned to a variable. Nothing calls the function.
      output: {
        footer:
          "export function locateInstalled() { const url = new URL('./installed.js', import.meta.url); return url }",
      },
    },
  },
}

/** Keeps only the client's entry points. */
function forClient(config: UserConfig, folder: string): UserConfig {
  const merged: UserConfig = mergeConfig(config, { ssr: { noExternal: LARGE_PACKAGES } })
  const input = Object.fromEntries(CLIENT_LIBRARY.map((name) => [folder + name, `src/${name}.ts`]))
  return {
    ...merged,
    // For protobufjs's `require('fs')`, the bundler would add createRequire(import.meta.url), which throws in a CommonJS bundle.
    plugins: config === modules ? [esmExternalRequirePlugin({ external: ['fs'] })] : [],
    build: { ...merged.build, rolldownOptions: { ...merged.build?.rolldownOptions, input } },
  }
}

const MODES: Record<string, UserConfig> = {
  commonjs,
  ws,
  client: forClient(modules, 'lib/'),
  'client-commonjs': forClient(commonjs, ''),
}

export default defineConfig(({ mode }) => mergeConfig(common, MODES[mode] ?? modules))
