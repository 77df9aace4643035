/** A crash before every disk operation of appends, checkpoints, a truncation and compaction of a log with transactions. */
import { expect, it } from 'vitest'
import { COMPACTED, HOME } from '../fixture.ts'
import { faultsIn } from '../support.ts'
import { TransactionFixture } from './fixture.ts'

const CONFIG = { ...COMPACTED, segmentBytes: 350, deleteRetentionMs: 0, producerIdExpirationMs: 1 }
/** Committed records have distinct keys, so compaction keeps them all. */
const FIRST = 'a=yes 1:a=no 2:b=no 2:abort 1:c=no 1:abort 2:b=yes 3:b=no 2:commit 3:abort 1:c=yes'
const SECOND = '1:commit d=yes e=yes f=yes g=yes'
const THIRD = 'h=yes i=yes j=yes k=yes 2:a=no 2:abort'
const STEPS = [FIRST, SECOND, THIRD].join(' ').split(' ')

async function work(fixture: TransactionFixture) {
  const { manager, log } = fixture
  fixture.enqueue(`${FIRST} 4:a=no 4:abort`)
  await manager.maintenance.checkpoint()
  await log.truncateTo(FIRST.split(' ').length)
  for (const steps of [SECOND, THIRD]) {
    fixture.enqueue(steps)
    await manager.maintenance.checkpoint()
    log.expireProducers()
    log.updateConfig({ ...log.config, segmentBytes: 2000 })
    await manager.maintenance.compact()
    log.updateConfig(fixture.config)
  }
}

/** The first offset of a transaction without a marker in the first `endOffset` steps. */
function stableOffset(endOffset: number) {
  const steps = STEPS.slice(0, endOffset)
  const isOpen = (step: string, offset: number) =>
    /^\d:/.test(step) &&
    !steps.slice(offset).some((later) => later.startsWith(step[0]!) && !later.includes('='))
  return steps.some(isOpen) ? steps.findIndex(isOpen) : endOffset
}

it.each(['crash', 'powerCut'] as const)(
  'TX-16 T6: exactly the committed records are readable after a %s at any point',
  async (how) => {
    for (let operation = 1; ; operation++) {
      const fixture = await new TransactionFixture(CONFIG).open()
      const { node } = fixture
      const crashAt = node.disk.operationCount + operation
      node.disk.onOperation = (number) => {
        if (number === crashAt) node[how]()
      }
      let isDone = false
      void work(fixture).then(() => (isDone = true))
      await fixture.simulation.runUntil(() => isDone || !node.isUp)
      node.disk.onOperation = () => undefined
      if (node.isUp) {
        expect(operation).toBeGreaterThan(100)
        expect(await fixture.markerOffsets(), 'the scenario removes markers').not.toContain(3)
        return
      }
      node.restart()
      await fixture.open()
      const isBeforeTruncation = fixture.log.producers().find(4) !== undefined
      const stable = stableOffset(isBeforeTruncation ? FIRST.split(' ').length : fixture.log.logEndOffset)
      const expected =
        STEPS.slice(0, stable)
          .join(' ')
          .match(/\w=yes/g) ?? []
      expect(fixture.lastStableOffset, `operation ${operation}`).toBe(stable)
      expect(await fixture.read(), `operation ${operation}`).toBe(expected.join(' '))
      await fixture.run(fixture.manager.close())
      expect(
        JSON.stringify(await fixture.run(faultsIn(node.env, HOME))),
        `operation ${operation}`,
      ).not.toContain('.txnindex')
    }
  },
)
