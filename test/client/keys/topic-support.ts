/** A topic `t` of one partition on three simulated brokers, for the tests of conditions. */
import { text } from '../../../src/client.ts'
import { errorByCode } from '../../../src/protocol/errors.ts'
import { BatchBuilder } from '../../../src/records/batch-builder.ts'
import { start } from './support.ts'

export async function withTopic(configs, settings = {}) {
  const world = await start(settings)
  const { cluster, run, client } = world
  await cluster.createTopic('t', { partitions: 1, replicationFactor: 3, configs })
  return {
    ...world,
    async values() {
      const consumer = client('reader').consumer({
        topics: ['t'],
        from: 'beginning',
        untilEnd: true,
        value: text,
      })
      const values = []
      await run(
        (async () => {
          for await (const { value } of consumer) values.push(value)
        })(),
      )
      return values
    },
    /** One batch as any Kafka client sends it, with a record for each list of headers. */
    async produce(headerLists, { acks = -1, host = cluster.leader('t') } = {}) {
      const builder = new BatchBuilder()
      for (const list of headerLists) {
        const headers = list.map(([key, value]) => ({
          key,
          value: value === null ? null : Buffer.from(value),
        }))
        builder.append({ key: Buffer.from('k'), value: Buffer.from('raw'), timestamp: 1, headers })
      }
      const topicData = [{ name: 't', partitionData: [{ index: 0, records: builder.seal() }] }]
      const { responses } = await cluster.call(host, 'Produce', 9, { acks, timeoutMs: 1000, topicData })
      const [{ errorCode, errorMessage, baseOffset }] = responses[0].partitionResponses
      return errorCode === 0 ? baseOffset : `${errorByCode(errorCode).name} ${errorMessage}`
    },
  }
}
