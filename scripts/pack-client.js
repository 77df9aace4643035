/** Packs `millrace-client`, the client without the broker: `node scripts/pack-client.js [DIRECTORY]`. It needs a complete dist/. */
import { execSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { build } from 'vite'
import { copyReachedDeclarations } from './declarations.js'

/** Each export of the client's package, and the export of `millrace` that it equals. */
const EXPORTS = {
  '.': './node',
  './browser': './browser',
  './events': './events',
  './kafkajs': './kafkajs',
  './opentelemetry': './opentelemetry',
}
/** Bundles that are the same in both packages. */
const COPIED = ['dist/browser', 'dist/browser-cjs', 'dist/events', 'dist/ws']

const destination = resolve(process.argv[2] ?? '.')
process.chdir(join(import.meta.dirname, '..'))
const full = JSON.parse(readFileSync('package.json', 'utf8'))
const stage = mkdtempSync(join(tmpdir(), 'millrace-client-'))

/** @param {string} path @param {string} text */
function write(path, text) {
  mkdirSync(dirname(join(stage, path)), { recursive: true })
  writeFileSync(join(stage, path), text)
}

/** @param {string} mode @param {string} folder @returns {Promise<string[]>} What the bundle imports. */
async function bundle(mode, folder) {
  const outDir = join(stage, folder)
  const { output } = await build({
    configFile: 'scripts/vite.node.config.ts',
    mode,
    logLevel: 'warn',
    build: { outDir, emptyOutDir: false },
  })
  return output.flatMap((chunk) =>
    chunk.type === 'chunk' ? [...chunk.imports, ...chunk.dynamicImports, ...lazyPackagesOf(chunk.code)] : [],
  )
}

/**
 * A chunk's metadata does not list the packages that it loads on first use. A call at the start of a string, as ajv has some, loads nothing.
 *
 * @param {string} code
 */
function lazyPackagesOf(code) {
  return Array.from(code.matchAll(/(?<!['"`])\b(?:import|require)\("([^".][^"]*)"\)/g), ([, name]) => name)
}

/** Source maps would be a quarter of the installation. @param {string} folder */
function copyWithoutSourceMaps(folder) {
  for (const name of readdirSync(folder).filter((each) => !each.endsWith('.map')))
    write(
      join(folder, name),
      readFileSync(join(folder, name), 'utf8').replace(/^\/\/# sourceMappingURL=.*$/m, ''),
    )
}

try {
  const imported = [...(await bundle('client', 'dist')), ...(await bundle('client-commonjs', 'dist/cjs'))]
  const isImported = (/** @type {string} */ name) =>
    imported.some((path) => !isBuiltin(path) && `${path.replace(/^#/, '')}/`.startsWith(`${name}/`))
  const exports = Object.fromEntries(Object.entries(EXPORTS).map(([own, same]) => [own, full.exports[same]]))
  copyReachedDeclarations(exports, stage)
  COPIED.forEach(copyWithoutSourceMaps)
  cpSync('LICENSE', join(stage, 'LICENSE'))
  cpSync('scripts/client-readme.md', join(stage, 'README.md'))
  const {
    version,
    license,
    type,
    engines,
    imports,
    optionalDependencies,
    peerDependencies,
    peerDependenciesMeta,
  } = full
  const subpaths = Object.entries(exports).filter(([path]) => path !== '.')
  const manifest = {
    name: 'millrace-client',
    description: 'A client for Millrace and Apache Kafka, for Node and browsers',
    ...{ version, license, type, engines, imports },
    main: exports['.'].require,
    types: exports['.'].types,
    typesVersions: {
      '*': Object.fromEntries(subpaths.map(([path, { types }]) => [path.slice('./'.length), [types]])),
    },
    exports: { ...exports, './package.json': './package.json' },
    dependencies: Object.fromEntries(Object.entries(full.dependencies).filter(([name]) => isImported(name))),
    ...{ optionalDependencies, peerDependencies, peerDependenciesMeta },
  }
  write('package.json', `${JSON.stringify(manifest, null, 2)}\n`)
  // Through a shell, which finds npm on Windows too. The destination is not part of the command.
  execSync('npm pack --silent', {
    cwd: stage,
    stdio: 'inherit',
    env: { ...process.env, npm_config_pack_destination: destination },
  })
} finally {
  rmSync(stage, { recursive: true, force: true })
}
