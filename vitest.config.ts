import { readdirSync } from 'node:fs'
import { configDefaults, defineConfig } from 'vitest/config'
import { BUILT, fromBuild } from './test/support/from-build.ts'
import { LONG_RUNNING, QUICK_SCENARIOS } from './test/support/suites.ts'

/**
 * They change the working directory, the environment or the language, or weigh the memory of their process. The files of all other
 * tests share theirs, and with them what is loaded and compiled, which would be a fifth of the whole run.
 */
const ALONE = [
  'test/bench/peers/rabbitmq.test.ts',
  'test/client/dropped-parts.test.ts',
  'test/env/node/broker-heap.test.ts',
  'test/env/node/node-network.test.ts',
  'test/records/compression/codecs.test.ts',
]
/** These need no build. */
const FIRST = ['test/architecture.test.ts']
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
  ...readdirSync(new URL('test/sim/scenarios', import.meta.url))
    .map((name) => `test/sim/scenarios/${name}`)
    .filter((path) => /(?<!\.slow|\.long)\.test\.ts$/.test(path) && !QUICK_SCENARIOS.includes(path)),
]
/** Slow tests that add network interfaces. Chromium then aborts its requests (ERR_NETWORK_CHANGED), so these run after all others. */
const CHANGING_NETWORK = ['test/e2e/cluster-faults.slow.test.ts']
const LONG = ['test/**/*.long.test.ts']
const COMPAT = ['test/compat/**/*.test.ts']
/** They put something else in the place of what the product loads. */
const REPLACING = ['test/env/node/sync-without-room.test.ts', 'test/protocol/schema/interpreter.test.ts']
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
      exclude: [...configDefaults.exclude],
      server: { deps: { external: [BUILT] } },
      // One more than the cores that it is made for: tests with real processes wait a good deal.
      maxWorkers: 3,
      projects: [
        { extends: true, test: { name: 'first', include: FIRST } },
        {
          extends: true,
          plugins,
          test: {
            name: 'sharing',
            include: ['test/**/*.test.ts'],
            exclude: [...FIRST, ...ALONE, ...REPLACING, ...COMPAT, ...SLOW, ...PORTABLE, ...LONG],
            isolate: false,
            execArgv: LARGE_NURSERY,
          },
        },
        { extends: true, plugins, test: { name: 'alone', include: ALONE } },
        { extends: true, test: { name: 'replacing', include: REPLACING } },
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
            exclude: [...COMPAT, ...SIMULATED, ...CHANGING_NETWORK],
            execArgv: LARGE_NURSERY,
          },
        },
        {
          extends: true,
          plugins,
          test: { name: 'slow-sharing', include: SIMULATED, isolate: false, execArgv: LARGE_NURSERY },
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
            name: 'slow-network',
            include: CHANGING_NETWORK,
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
