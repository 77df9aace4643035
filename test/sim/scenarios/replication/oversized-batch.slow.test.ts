/** Batches that do not fit a message between brokers. */
import { expect, it } from 'vitest'
import { errorByCode } from '../../../../src/protocol/errors.ts'
import { REPLICATED_BATCH_BYTES_MAX } from '../../../../src/replication/batch-limit.ts'
import { PEER_LIMITS } from '../../../../src/rpc/peer-limits.ts'
import { makeBatch } from '../../../log/support.ts'
import { SimCluster } from '../../support/sim-cluster.ts'

const LIMIT = String(200 * 2 ** 20)

it('the largest allowed batch fits in a message between brokers', () => {
  expect(REPLICATED_BATCH_BYTES_MAX).toBeLessThan(PEER_LIMITS.messageBytesMax)
})

it('an oversized batch is rejected if there are followers; a stored one stops only its partition, until it is trimmed', async () => {
  const settings = {
    'min.insync.replicas': '1',
    'socket.request.max.bytes': LIMIT,
    'message.max.bytes': LIMIT,
  }
  const cluster = await SimCluster.start({ seed: 'oversized batch', settings })
  await cluster.createTopic('orders', { assignments: [[1, 2, 3]] })
  await cluster.createTopic('files', { assignments: [[1]] })
  const admin = cluster.client('operator').admin()
  const large = makeBatch({ valueBytes: PEER_LIMITS.messageBytesMax })
  const produce = async (name, records) => {
    const request = {
      acks: -1,
      timeoutMs: 20_000,
      topicData: [{ name, partitionData: [{ index: 0, records }] }],
    }
    const { responses } = await cluster.call(cluster.host(1), 'Produce', 9, request)
    const [{ errorCode, errorMessage }] = responses[0].partitionResponses
    return `${errorByCode(errorCode).name} ${errorMessage ?? ''}`.trim()
  }

  expect(await produce('orders', large)).toMatch(/^MESSAGE_TOO_LARGE .* followers can replicate at most/)
  expect(await produce('files', large)).toBe('NONE')
  await cluster.run(admin.alterPartitionReassignments([{ topic: 'files', partition: 0, replicas: [1, 2] }]))
  await cluster.pass(5000)

  expect(await produce('orders', makeBatch())).toBe('NONE')
  expect([cluster.partition('orders').isr.length, cluster.partition('files').isr]).toEqual([3, [1]])
  expect(JSON.stringify(cluster.saidSince(0)).split('replication.batch_too_large')).toHaveLength(2)
  await cluster.run(admin.deleteRecords([{ topic: 'files', partition: 0, before: 'end' }]))
  await cluster.run(() => cluster.partition('files').isr.length === 2)
})
