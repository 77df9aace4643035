/** A crash, a power cut, a full disk and an I/O error at every disk operation of logs that use the journal. */
import { describe, expect, it } from 'vitest'
import { faultsIn } from '../support.ts'
import { HOME, type JournalFixture, LOSE_ALL } from './fixture.ts'
import { atEachOperation, type Inject, SCENARIOS } from './scenario.ts'

/** CRASH_STRIDE=1, as in `npm run test:long`, takes every operation. */
const STRIDE = Number(process.env['CRASH_STRIDE'] ?? '3')
const RUNS_MIN = 100 / STRIDE

const powerCut: Inject = ({ node }) => node.powerCut()

/** Recovery must make durable what it found, and leave a directory that stops cleanly. */
async function checkTwice(fixture: JournalFixture): Promise<void> {
  await fixture.check()
  for (const [partition, model] of fixture.models.entries())
    model.acknowledgedEnd = fixture.manager.get('orders', partition)?.durableEndOffset ?? 0
  await fixture.checkAfterPowerCut()
  await fixture.run(fixture.manager.close())
  expect(await fixture.run(faultsIn(fixture.env, HOME))).toEqual([])
}

describe.each(SCENARIOS)('The journal, during $name,', (scenario) => {
  it('D1 D2: survives a power cut that loses everything unsynced', async () => {
    const inject: Inject = ({ node }) => node.powerCut(LOSE_ALL)
    expect(await atEachOperation(scenario, STRIDE, inject, checkTwice)).toBeGreaterThan(RUNS_MIN)
  })

  it('D1 D2: survives a power cut that tears and reorders writes', async () => {
    expect(await atEachOperation(scenario, STRIDE, powerCut, checkTwice)).toBeGreaterThan(RUNS_MIN)
  })

  it('D1 D2: survives kill -9, and a power cut after the restart', async () => {
    const inject: Inject = ({ node }) => node.crash()
    expect(await atEachOperation(scenario, STRIDE, inject, checkTwice)).toBeGreaterThan(RUNS_MIN)
  })

  it('D1 D2 ST-12: survives a power cut at every operation of the replay', async () => {
    const check = async (fixture: JournalFixture): Promise<void> => {
      const { node, simulation } = fixture
      for (let step = 1; ; step++) {
        node.restart()
        const first = node.disk.operationCount
        node.disk.onOperation = (number) => void (number - first === step && node.powerCut())
        const opened: unknown[] = []
        void fixture.open().then((manager) => opened.push(manager))
        await simulation.runUntil(() => opened.length > 0 || !node.isUp)
        node.disk.onOperation = () => undefined
        if (opened.length > 0) break
      }
      await fixture.checkAfterPowerCut()
    }
    expect(await atEachOperation(scenario, 5 * STRIDE, powerCut, check)).toBeGreaterThan(RUNS_MIN / 5)
  })

  it('D1 D2 ST-8: survives a full disk', async () => {
    const inject: Inject = ({ node, simulation }) => {
      node.disk.freeBytes = 40
      simulation.schedule(300, 'space is freed', () => (node.disk.freeBytes = 2 ** 40))
    }
    const check = async (fixture: JournalFixture): Promise<void> => {
      expect(fixture.manager.failure).toBeNull()
      fixture.node.powerCut()
      fixture.node.disk.freeBytes = 2 ** 40
      await checkTwice(fixture)
    }
    expect(await atEachOperation(scenario, STRIDE, inject, check)).toBeGreaterThan(RUNS_MIN)
  })

  it('D1 D2 D4 ST-7: survives a failed write, sync or removal, although the page cache hides the loss', async () => {
    const inject: Inject = ({ node }, kind, path) =>
      void node.disk.fail({ kind, path: (other) => other === path })
    const check = async (fixture: JournalFixture): Promise<void> => {
      await fixture.run(fixture.sleep(50))
      await fixture.run(fixture.manager.abandon())
      fixture.node.disk.evictionChance = 0
      fixture.node.crash()
      await checkTwice(fixture)
    }
    expect(await atEachOperation(scenario, STRIDE, inject, check)).toBeGreaterThan(RUNS_MIN)
  })
})
