/** `npm run check:mutants`: prints each stale mutant, and exits with 1 if there is one. That fails `.ci/run`. */
import { join } from 'node:path'
import { PLANTED_BUGS } from './bugs/index.ts'
import { findStaleMutants } from './stale-mutants.ts'

const problems = findStaleMutants(PLANTED_BUGS, join(import.meta.dirname, '../../..'))
console.log(problems.length === 0 ? `All ${PLANTED_BUGS.length} mutants match.` : problems.join('\n'))
process.exitCode = problems.length === 0 ? 0 : 1
