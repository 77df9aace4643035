/** A run through everything that meets the journal, and a way to inject a fault at each of its disk operations. */
import type { DiskOperationKind } from '../../../src/env/sim/sim-disk.ts'
import { firstOperation, seedFromEnv } from '../../support/seed.ts'
import { JournalFixture } from './fixture.ts'

export const SEED = seedFromEnv('journal faults')
const OTHER_TOPIC_ID = 'b3RoZXItdG9waWMtaWQtMQ'

export type Scenario = (fixture: JournalFixture) => Promise<void>

/** Appends that overlap commits, a large write between small ones, rolls, and changes of the journal's file. */
export const appends: Scenario = async (fixture) => {
  await fixture.start()
  await fixture.round(2)
  for (let step = 0; step < 14; step++) {
    fixture.append(step % 3, step === 6 ? 70_000 : 150)
    fixture.append(0)
    await fixture.sleep(0.4)
  }
  await fixture.settle()
  await fixture.manager.maintenance.checkpoint()
  await fixture.round(2)
  await fixture.manager.close()
}

/** Commits that pad the file, overwrite its padding and run past it, across a change of the file. */
const paddedAppends: Scenario = async (fixture) => {
  await fixture.start()
  for (let step = 0; step < 24; step++) {
    fixture.append(step % 3, step % 4 === 3 ? 3500 : 300)
    await fixture.settle()
  }
  await fixture.manager.close()
}

/** Whatever removes records that the journal still holds. */
export const removals: Scenario = async (fixture) => {
  const [first, second, third] = fixture.models
  await fixture.start()
  await fixture.round(3)
  fixture.append(0)
  await fixture.truncate(0, 4)
  await fixture.round(2)
  await fixture.recreate(1)
  await fixture.round(2)
  await fixture.recreate(1, OTHER_TOPIC_ID)
  await fixture.round(2)
  await third.log.deleteRecordsBefore(Math.max(0, third.acknowledgedEnd - 1))
  await second.cut(0, () => second.log.truncateFullyAndStartAt(0))
  await fixture.round(2)
  await first.log.applyRetention(Number.MAX_SAFE_INTEGER, first.acknowledgedEnd)
  await fixture.round(2)
}

export const SCENARIOS = [
  { name: 'appends', scenario: appends, segmentBytes: 1500, journal: { bytesMax: 8192 } },
  { name: 'removals', scenario: removals, segmentBytes: 1500 },
  {
    name: 'padded appends',
    scenario: paddedAppends,
    segmentBytes: 2 ** 20,
    journal: { bytesMax: 2 ** 16 },
  },
] as const

export type Inject = (fixture: JournalFixture, kind: DiskOperationKind, path: string) => void

/**
 * Runs the scenario once for each disk operation after the logs' creation, with a fault before that operation.
 *
 * @param stride - Takes every so many operations, from one that the seed selects.
 * @returns The number of runs.
 */
export async function atEachOperation(
  { name, scenario, segmentBytes, journal }: (typeof SCENARIOS)[number],
  stride: number,
  inject: Inject,
  check: (fixture: JournalFixture) => Promise<void>,
): Promise<number> {
  for (let runs = 0; ; runs++) {
    const operation = firstOperation(SEED, stride) + runs * stride
    const fixture = new JournalFixture(`${SEED} ${name} ${operation}`, { segmentBytes }, journal)
    const { node, simulation } = fixture
    let count = 0
    node.disk.onOperation = (_number, kind, path) => {
      if (fixture.models[2].batches.length + count > 0 && ++count === operation) inject(fixture, kind, path)
    }
    const outcomes: unknown[] = []
    scenario(fixture).then(
      () => outcomes.push(null),
      (error: unknown) => outcomes.push(error),
    )
    await simulation.runUntil(() => outcomes.length > 0 || !node.isUp)
    node.disk.onOperation = () => undefined
    try {
      // An injected fault may end the scenario with an error of the log or the disk, and with no other.
      const [error] = outcomes
      const isExpected =
        count >= operation && /^(LOG|FILE)_/.test((error as { code?: string } | null)?.code ?? '')
      if (error instanceof Error && !isExpected) throw error
      if (count < operation) return runs
      await check(fixture)
    } catch (error) {
      throw new Error(`SEED=${SEED}, ${name}, fault before operation ${operation}`, { cause: error })
    }
  }
}
