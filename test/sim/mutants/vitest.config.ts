/**
 * One test with a planted bug in the product: `PLANTED_FILE` is loaded from `PLANTED_SOURCE`, all else from what `npm run sim` has built
 * (test/sim/mutants/catch.ts).
 */
import { defineConfig } from 'vitest/config'
import { BUILT, fromBuild } from '../../support/from-build.ts'

export default defineConfig({
  plugins: [fromBuild('build')],
  test: {
    include: ['test/**/*.test.ts'],
    setupFiles: ['test/sim/mutants/plant.ts', 'test/support/end-of-file.ts'],
    server: { deps: { external: [BUILT] } },
    testTimeout: 180_000,
    hookTimeout: 180_000,
    pool: 'forks',
    maxWorkers: 1,
    bail: 1,
  },
})
