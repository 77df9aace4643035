/** Authorization of Produce. */
import type { RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import { checkTopic, split, TRANSACTION_DENIED, type Call, type Rule } from '../rule.ts'
import { attributesAt, BATCH_HEADER_BYTES, isTransactional } from '../../../records/batch-header.ts'

const PRODUCE_IDS_SINCE_VERSION = 13

export const authorizeProduce: Rule<'Produce'> = (call, request, next) => {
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
}

/**
 * A transactional batch needs an authorized transactional ID (docs/development/faults.md X5). Only a partition's first batch is
 * checked, because the handler rejects a partition with several.
 */
function mayUseTransaction({ access }: Call, { transactionalId, topicData }: RequestOf<'Produce'>): boolean {
  if (transactionalId !== null) return access.check('WRITE', 'TRANSACTIONAL_ID', transactionalId)
  return !topicData.some(({ partitionData }) =>
    partitionData.some(
      ({ records }) =>
        records !== null && records.length >= BATCH_HEADER_BYTES && isTransactional(attributesAt(records, 0)),
    ),
  )
}
