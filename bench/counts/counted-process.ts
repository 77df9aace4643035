/**
 * The process that is counted. It warms up its workload, then runs it between two marks. For instructions a mark is a call that
 * callgrind watches for; for bytes it starts or stops V8's sampling heap profiler, and the profile goes to standard output.
 *
 * Each workload needs a process of its own: V8 would optimize the next for the types that it saw in the first.
 */
import { readFileSync, writeSync } from 'node:fs'
import { Session } from 'node:inspector/promises'
import { getPriority } from 'node:os'
import { setFlagsFromString } from 'node:v8'
import { Ballast } from './ballast.ts'
import { WARM, type Plan, type Unit } from './plan.ts'
import { prepareWorkload, simulateCheckout } from './workloads.ts'

/** Several, so that V8 has also seen a run begin and end. */
const WARM_UP_RUNS = 4
/** Mean distance between two samples of the heap profiler. At 512, the sampling error of the client alone would be 2 %. */
const SAMPLE_BYTES = 32

const unit = process.argv[2] as Unit
const plan = JSON.parse(process.argv[3]!) as Plan
const ballast = new Ballast((plan.warmUpRounds + WARM_UP_RUNS + plan.rounds) * plan.partitions)
const world = await simulateCheckout(plan.root)
const round = await world.run(() => prepareWorkload(world, plan.workload, plan.partitions))

const repeat = (count: number) =>
  world.run(async () => {
    for (let index = 0; index < count; index++) {
      ballast.makeRoom(plan.partitions)
      await round()
    }
  })

for (let run = 0; run < WARM_UP_RUNS; run++) await repeat(Math.ceil(plan.warmUpRounds / WARM_UP_RUNS))
// What is not optimized by now stays so: compiling is not the steady state, and is slow under callgrind.
setFlagsFromString('--no-turbofan')

if (unit === 'instructions') await markForCallgrind()
else await profileAllocations()
process.exit(0)

async function markForCallgrind(): Promise<void> {
  writeSync(1, `${WARM}\n`)
  readFileSync(0)
  await repeat(1)
  globalThis.gc!({ type: 'minor' })
  getPriority()
  await repeat(plan.rounds)
  getPriority()
}

async function profileAllocations(): Promise<void> {
  const session = new Session()
  session.connect()
  await repeat(1)
  const collectedToo = { includeObjectsCollectedByMajorGC: true, includeObjectsCollectedByMinorGC: true }
  await session.post('HeapProfiler.startSampling', { samplingInterval: SAMPLE_BYTES, ...collectedToo })
  await repeat(plan.rounds)
  const { head } = (await session.post('HeapProfiler.stopSampling')).profile
  await new Promise((resolve) => process.stdout.write(JSON.stringify(head), resolve))
}
