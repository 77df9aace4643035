/** Authorization of the APIs that write, read and delete records. */
import type { RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import { checkTopic, failPartitions, perItem, split, TOPIC_DENIED, TRANSACTION_DENIED } from '../rule.ts'
import type { Call, Rules } from '../rule.ts'
import { attributesAt, BATCH_HEADER_BYTES, isTransactional } from '../../../records/batch-header.ts'

const PRODUCE_IDS_SINCE_VERSION = 13

export const recordRules: Rules<
  'Produce' | 'Fetch' | 'ListOffsets' | 'OffsetForLeaderEpoch' | 'DeleteRecords'
> = {
  Produce(call, request, next) {
    const { apiVersion, connection } = call.context
    const transactionFailure = mayUseTransaction(call, request) ? null : TRANSACTION_DENIED
    const { allowed, denied } = split(request.topicData, (topic) => {
      const failure =
        transactionFailure ?? checkTopic(call, 'WRITE', topic, apiVersion >= PRODUCE_IDS_SINCE_VERSION)
      if (failure === null) return null
      const partitionResponses = topic.partitionData.map(({ index }) => ({
        index,
        baseOffset: -1,
        ...failure,
      }))
      return { name: topic.name, topicId: topic.topicId, partitionResponses }
    })
    if (denied.length === 0) return next(request)
    const merge = (response: ResponseInputOf<'Produce'> | null): ResponseInputOf<'Produce'> | null => {
      if (response !== null) return { ...response, responses: [...response.responses, ...denied] }
      connection.close('Produce with acks=0 failed: access denied or unknown topic ID')
      return null
    }
    const served = next({ ...request, topicData: allowed })
    return served instanceof Promise ? served.then(merge) : merge(served)
  },

  // A session reads partitions that the request does not name, so the handler checks READ each time it resolves them.
  Fetch: (_call, request, next) => next(request),

  ListOffsets: async ({ access }, request, next) => ({
    topics: await perItem(
      request.topics,
      (topic) => (access.check('DESCRIBE', 'TOPIC', topic.name) ? null : failPartitions(topic, TOPIC_DENIED)),
      async (topics) => (await next({ ...request, topics })).topics,
    ),
  }),

  OffsetForLeaderEpoch: async ({ access }, request, next) => ({
    topics: await perItem(
      request.topics,
      ({ topic, partitions }) =>
        access.allows('CLUSTER_ACTION', 'CLUSTER') || access.check('DESCRIBE', 'TOPIC', topic)
          ? null
          : { topic, partitions: partitions.map(({ partition }) => ({ partition, ...TOPIC_DENIED })) },
      async (topics) => (await next({ ...request, topics })).topics,
    ),
  }),

  DeleteRecords: async ({ access }, request, next) => ({
    topics: await perItem(
      request.topics,
      (topic) =>
        access.check('DELETE', 'TOPIC', topic.name)
          ? null
          : failPartitions(topic, { lowWatermark: -1, ...TOPIC_DENIED }),
      async (topics) => (await next({ ...request, topics })).topics,
    ),
  }),
}

/** A transactional batch needs an authorized transactional ID (docs/development/faults.md X5). The handler rejects a second batch. */
function mayUseTransaction({ access }: Call, { transactionalId, topicData }: RequestOf<'Produce'>): boolean {
  if (transactionalId !== null) return access.check('WRITE', 'TRANSACTIONAL_ID', transactionalId)
  return !topicData.some(({ partitionData }) =>
    partitionData.some(
      ({ records }) =>
        records !== null && records.length >= BATCH_HEADER_BYTES && isTransactional(attributesAt(records, 0)),
    ),
  )
}
