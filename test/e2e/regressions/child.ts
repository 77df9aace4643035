/** Runs programs on one build, and prints a line of results for each. Usage: `node --expose-gc --single-threaded-gc child.js CHECKOUT SEED…`. */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { generateProgram } from './programs.ts'
import { runRawWriters } from './raw-writing.ts'
import { runReaders } from './reading.ts'
import { PHASE_MS, Run } from './run.ts'
import type { Results } from './verdict.ts'
import { runWriters } from './writing.ts'

/** More than the phases of any program: the writing, and a check for each writer. */
const PHASES_MAX = 6

const [root, ...seeds] = process.argv.slice(2)
const load = (module: string) => import(pathToFileURL(join(root!, 'dist/src', `${module}.js`)).href)
// A simulation loads the codecs, which takes real time that must not fall into a run.
await (await (await load('testing')).simulate({ brokers: 1 })).close()
for (const seed of seeds) console.log(JSON.stringify(await runProgram(Number(seed))))
// Abandoned connections of raw programs may still be closing.
process.stdout.end(() => process.exit())

async function runProgram(seed: number): Promise<Results> {
  const program = generateProgram(seed)
  if (program.kind === 'raw') return runRawWriters(load, program)
  const run = await Run.start(load, program)
  const work = program.kind === 'read' ? runReaders(run, program) : runWriters(run, program)
  await run.cluster.run(work, PHASES_MAX * PHASE_MS)
  run.add('loggedErrors', '', run.cluster.saidSince(0, ['error']).length)
  run.add('crashed', 'broker', run.cluster.ended.length)
  for (const node of run.cluster.simulation.nodes) node.crash()
  return { numbers: run.numbers, digests: run.digests }
}
