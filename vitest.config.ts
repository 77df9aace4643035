import { readdirSync } from 'node:fs'
import { configDefaults, defineConfig } from 'vitest/config'
import { BUILT, fromBuild } from './test/support/from-build.ts'
import { LONG_RUNNING, QUICK_SCENARIOS } from './test/support/suites.ts'

/**
 * Quick tests that need a process of their own: they change the working directory, the environment or the language, or measure memory.
 * The other quick tests share processes, because loading and compiling the source for each file would be a fifth of the whole run.
 */
const ISOLATED = [
  'test/bench/peers/rabbitmq.test.ts',
  'test/client/dropped-parts.test.ts',
  'test/client/producer/producer-batch.test.ts',
  'test/client/producer/waiting-memory.test.ts',
  'test/client/group/long-running.test.ts',
  'test/client/group/order-by-key.test.ts',
  'test/env/node/broker-heap.test.ts',
  'test/env/node/node-network.test.ts',
  'test/records/compression/codecs.test.ts',
]
/** Checks of the source text, which need no build. */
const ARCHITECTURE = ['test/architecture.test.ts']
/** Sweeps and tests with many processes: `npm run test:slow`, a step of .ci/run. */
const SLOW = ['test/**/*.slow.test.ts']
/** Slow tests that only compute, and can share their processes. */
const SIMULATED = [
  'test/{controller,raft,replication}/**/*.slow.test.ts',
  'test/{services/groups,log/cleanup,log/journal,log/recovery,log/transactions}/**/*.slow.test.ts',
  'test/sim/scenarios/**/*.slow.test.ts',
]
/** Slow tests that also run on every supported Node: see test/support/suites.ts. */
const PORTABLE = [
  ...LONG_RUNNING,
  ...readdirSync(new URL('test/sim/scenarios', import.meta.url), { recursive: true, encoding: 'utf8' })
    .map((name) => `test/sim/scenarios/${name.replaceAll('\\', '/')}`)
    .filter((path) => /(?<!\.slow|\.long)\.test\.ts$/.test(path) && !QUICK_SCENARIOS.includes(path)),
]
/** Slow tests that add network interfaces. Chromium then aborts its requests (ERR_NETWORK_CHANGED), so these run after all others. */
const NETWORK_FAULTS = ['test/e2e/cluster-faults.slow.test.ts']
const LONG = ['test/**/*.long.test.ts']
const COMPAT = ['test/compat/**/*.test.ts']
/** Quick tests that mock a module or a global that the product uses. They run on the source instead of the build. */
const MOCKED = [
  'test/client/queue/redrive-progress.test.ts',
  'test/env/node/sync-without-room.test.ts',
  'test/protocol/schema/interpreter.test.ts',
]
/** The files that .ci/run leaves to another job. The flag `--exclude` does not reach projects. */
const EXCLUDED = process.env['EXCLUDED_TESTS']?.split(' ') ?? []
/** Simulated clusters allocate many short-lived objects; with the default size, collection takes a tenth of the time. */
const LARGE_NURSERY = ['--min-semi-space-size=32', '--max-semi-space-size=64']

export default defineConfig(({ mode }) => {
  const plugins = mode === 'built' ? [fromBuild('dist')] : [] // what `npm test` runs, after the build
  return {
    test: {
      // For what hangs: on a machine that is busy, or a fifth as fast, everything takes some times as long.
      testTimeout: 180_000,
      hookTimeout: 180_000,
      pool: 'forks',
      silent: 'passed-only',
      env: { OVERWRITE_RELEASED_BUFFERS: 'yes' },
      setupFiles: [
        'test/support/end-of-file.ts',
        'test/support/equal-bytes.ts',
        'test/support/quiet-logs.ts',
      ],
      // The projects add their own lists to this one.
      exclude: [...configDefaults.exclude, ...EXCLUDED],
      server: { deps: { external: [BUILT] } },
      // One more than the cores that it is made for: tests with real processes wait a good deal.
      maxWorkers: 3,
      projects: [
        { extends: true, test: { name: 'architecture', include: ARCHITECTURE } },
        {
          extends: true,
          plugins,
          test: {
            name: 'quick',
            include: ['test/**/*.test.ts'],
            exclude: [...ARCHITECTURE, ...ISOLATED, ...MOCKED, ...COMPAT, ...SLOW, ...PORTABLE, ...LONG],
            isolate: false,
            execArgv: LARGE_NURSERY,
          },
        },
        { extends: true, plugins, test: { name: 'quick-isolated', include: ISOLATED } },
        { extends: true, test: { name: 'quick-mocked', include: MOCKED } },
        {
          extends: true,
          test: { name: 'compat', include: COMPAT, exclude: LONG },
        },
        {
          extends: true,
          plugins,
          test: {
            name: 'slow',
            include: SLOW,
            exclude: [...COMPAT, ...SIMULATED, ...NETWORK_FAULTS],
            execArgv: LARGE_NURSERY,
          },
        },
        {
          extends: true,
          plugins,
          test: { name: 'slow-simulated', include: SIMULATED, isolate: false, execArgv: LARGE_NURSERY },
        },
        {
          extends: true,
          plugins,
          test: { name: 'slow-portable', include: PORTABLE, isolate: false, execArgv: LARGE_NURSERY },
        },
        {
          extends: true,
          plugins,
          test: {
            name: 'slow-network-faults',
            include: NETWORK_FAULTS,
            sequence: { groupOrder: 1 },
            env: { MAY_CHANGE_NETWORK: 'yes' },
            execArgv: LARGE_NURSERY,
          },
        },
        { extends: true, plugins, test: { name: 'long', include: LONG } },
      ],
    },
  }
})
