/** A repair reads from another replica, and each response must fit one message between brokers. */
import { expect, it } from 'vitest'
import { SCRUB_READ_BYTES } from '../../../src/log/scrub/segment-cursor.ts'
import { errorCode } from '../../../src/protocol/errors.ts'
import { REPLICATED_BATCH_BYTES_MAX } from '../../../src/replication/batch-limit.ts'
import { READ_REPLICA } from '../../../src/services/scrub/replica-reads.ts'
import { append } from '../../log/support.ts'
import { TransactionFixture } from '../../log/transactions/fixture.ts'

function readReplica(log, offset) {
  const partitions = { findTopicName: () => 'orders', lookupReplica: () => ({ log }) }
  return READ_REPLICA.handle({ partitions }, { topicId: '', partition: 0, offset, isCheckOnly: false })
}

it('a large batch is sent without the batches before it', async () => {
  const fixture = await new TransactionFixture({}).open()
  for (const valueBytes of [10, 10, 2 * SCRUB_READ_BYTES]) append(fixture.log, { valueBytes })
  await fixture.pass(1000)

  const small = await fixture.run(readReplica(fixture.log, 0))
  const large = await fixture.run(readReplica(fixture.log, small.endOffset))

  expect([small.records.length, large.records.length]).toEqual([2, 1])
  expect(large.endOffset).toBe(fixture.log.logEndOffset)
})

it('a batch that no message can hold is refused', async () => {
  const errorFor = async (length) => {
    const read = () => Promise.resolve({ batches: [{ length }], endOffset: 1 })
    return (await readReplica({ scrub: { read } }, 0)).errorCode
  }
  expect(await errorFor(REPLICATED_BATCH_BYTES_MAX)).toBe(errorCode('NONE'))
  expect(await errorFor(REPLICATED_BATCH_BYTES_MAX + 1)).toBe(errorCode('MESSAGE_TOO_LARGE'))
})
