import { describe, expect, it } from 'vitest'
import { PartitionQueue } from '../../../src/client/producer/partition-queue.ts'
import { ProducerBatch } from '../../../src/client/producer/producer-batch.ts'
import { BatchBuilder } from '../../../src/records/batch-builder.ts'

/** A queue of an idempotent producer with an identity, and how many of its batches may be under way together. */
function start() {
  const queue = new PartitionQueue('t', 0)
  queue.startOver({ producerId: 7, producerEpoch: 0 })
  /** Adds two batches, sends what may leave at `nowMs`, and returns it. */
  const sendTwo = (nowMs: number): ProducerBatch[] => {
    for (let count = 0; count < 2; count++) queue.add(new ProducerBatch('t', 0, new BatchBuilder(), nowMs))
    const sent: ProducerBatch[] = []
    const options = { nowMs, lingerMs: 0, isFlushing: true }
    for (let batch = queue.next(options, true); batch !== null; batch = queue.next(options, true)) {
      queue.sent(batch, true)
      sent.push(batch)
    }
    return sent
  }
  return { queue, sendTwo }
}

describe('PartitionQueue', () => {
  it('TX-1: sends a first batch alone until it is acknowledged, then several at a time', () => {
    const { queue, sendTwo } = start()
    const first = sendTwo(0)
    expect(first).toHaveLength(1)
    queue.acknowledged(first[0]!, 10)
    expect(sendTwo(10)).toHaveLength(3)
  })

  it.each([
    ['after a silence in which the leader may have forgotten the producer', 1_000_000, 0],
    ['under a new epoch', 20, 1],
  ])('TX-1: sends a batch alone again %s', (_when, nowMs, producerEpoch) => {
    const { queue, sendTwo } = start()
    queue.acknowledged(sendTwo(0)[0]!, 10)
    for (const batch of sendTwo(10)) queue.acknowledged(batch, 10)
    if (producerEpoch > 0) queue.startOver({ producerId: 7, producerEpoch })
    expect(sendTwo(nowMs)).toHaveLength(1)
  })

  it('retries the parts of a batch that was split repeatedly before a later batch', () => {
    const { queue, sendTwo } = start()
    const create = () => new ProducerBatch('t', 0, new BatchBuilder(), 0)
    queue.acknowledged(sendTwo(0)[0]!, 0)
    const sent = sendTwo(0)
    let last = sent.pop()!
    for (const batch of sent) queue.acknowledged(batch, 0)
    for (let count = 0; count < 3; count++) {
      const [head, tail] = [create(), create()]
      queue.replace(last, head, tail)
      queue.sent(head, true)
      queue.acknowledged(head, 0)
      queue.sent(tail, true)
      last = tail
    }
    const later = sendTwo(0)
    const parts = [create(), create()] as const
    queue.replace(last, parts[0], parts[1])
    for (const batch of later) queue.retry(batch)
    const expected = [...parts, ...later]
    expect(queue.unsent().map((batch) => expected.indexOf(batch))).toEqual([0, 1, 2, 3])
  })
})
