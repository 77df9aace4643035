/** As release-gate.slow.test.ts, with the tests that have not changed, too. */
import { it } from 'vitest'
import { expectReleasedTestsToPass } from './release-gate.ts'

it(
  "all of the last release's tests of public behaviour pass",
  () => expectReleasedTestsToPass('all'),
  3_600_000,
)
