import { setImmediate } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { ProducerBatch } from '../../../src/client/producer/producer-batch.ts'
import { BatchBuilder } from '../../../src/records/batch-builder.ts'
import { collectGarbage } from '../../support/held-memory.ts'

function addWaiter(batch: ProducerBatch, index: number): WeakRef<object> {
  const notify = (): void => undefined
  batch.awaitOne(index, 0, notify, notify)
  return new WeakRef(notify)
}

describe('ProducerBatch', () => {
  it.each<[string, (batch: ProducerBatch) => void]>([
    ['is written', (batch) => batch.settle(0, -1)],
    ['fails', (batch) => batch.fail(new Error('refused'))],
  ])('releases its waiters when it %s', async (_outcome, finish) => {
    const batch = new ProducerBatch('t', 0, new BatchBuilder(), 0)
    const waiters = [addWaiter(batch, 0), addWaiter(batch, 1)]
    finish(batch)
    await setImmediate()
    collectGarbage()
    expect(waiters.map((waiter) => waiter.deref())).toEqual([undefined, undefined])
    expect(batch.hasOutcome).toBe(true)
  })
})
