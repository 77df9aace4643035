/**
 * AddPartitionsToTxn (API key 24): adds partitions to a transaction, or verifies that they are in it (KIP-98, KIP-890).
 *
 * v2 PRODUCER_FENCED · v3 flexible · v4 several transactions, for brokers only · v5 TRANSACTION_ABORTABLE
 */
import { array, bool, int16, int32, int64, message, string, struct } from '../schema/fields.ts'

const topic = struct({ name: string(), partitions: array(int32()) })
const topicResult = struct({
  name: string(),
  resultsByPartition: array(struct({ partitionIndex: int32(), partitionErrorCode: int16() })),
})

export const AddPartitionsToTxnRequest = message(
  'AddPartitionsToTxnRequest',
  { versions: '0-5', flexible: '3+' },
  {
    transactions: array(
      struct({
        transactionalId: string(),
        producerId: int64(),
        producerEpoch: int16(),
        verifyOnly: bool({ fallback: false }),
        topics: array(topic),
      }),
      { versions: '4+', fallback: [] },
    ),
    v3AndBelowTransactionalId: string({ versions: '0-3', fallback: '' }),
    v3AndBelowProducerId: int64({ versions: '0-3', fallback: 0 }),
    v3AndBelowProducerEpoch: int16({ versions: '0-3', fallback: 0 }),
    v3AndBelowTopics: array(topic, { versions: '0-3', fallback: [] }),
  },
)

export const AddPartitionsToTxnResponse = message(
  'AddPartitionsToTxnResponse',
  { versions: '0-5', flexible: '3+' },
  {
    throttleTimeMs: int32({ fallback: 0 }),
    errorCode: int16({ versions: '4+', ignorable: true, fallback: 0 }),
    resultsByTransaction: array(struct({ transactionalId: string(), topicResults: array(topicResult) }), {
      versions: '4+',
      fallback: [],
    }),
    resultsByTopicV3AndBelow: array(topicResult, { versions: '0-3', fallback: [] }),
  },
)
