/** Brokers whose connections may have more unsent than usual go on reading what their followers ask. */
import { expect, it } from 'vitest'
import { makeBatch, produceRequest } from '../../../broker/support/batches.ts'
import { errorByCode } from '../../../../src/protocol/errors.ts'
import { SimCluster } from '../../support/sim-cluster.ts'

const MIB = 2 ** 20

it('a follower catches up with megabytes of records for any connection.send.buffer.max.bytes', async () => {
  const cluster = await SimCluster.start({
    settings: { 'connection.send.buffer.max.bytes': String(64 * MIB) },
  })
  await cluster.createTopic('t', {
    assignments: [[1, 2, 3]],
    configs: { 'max.message.bytes': String(4 * MIB) },
  })
  const [leader, , follower] = cluster.hosts
  await cluster.run(cluster.end(follower!, 'close'))
  const batch = makeBatch({ values: ['x'.repeat(3 * MIB)] })
  for (let count = 0; count < 4; count++) {
    const { responses } = await cluster.call(
      leader!,
      'Produce',
      9,
      produceRequest({ name: 't' }, batch.slice()),
    )
    expect(errorByCode(responses[0]!.partitionResponses[0]!.errorCode).name).toBe('NONE')
  }
  void cluster.revive(follower!)
  await cluster.run(() => cluster.hasImage && cluster.partition('t').isr.length === 3, 30_000)
})
