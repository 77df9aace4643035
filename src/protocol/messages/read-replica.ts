/**
 * ReadReplica (API key 1006, Millrace's own): a broker reads stored batches from any other replica, leader or not, to repair
 * a corrupt segment. Between brokers only. Unlike Fetch, it changes no replication state, even when it meets corruption.
 */
import {
  bool,
  int16,
  int32,
  int64,
  message,
  records,
  uuid,
  type Infer,
  type InferInput,
} from '../schema/fields.ts'

export const ReadReplicaRequest = message(
  'ReadReplicaRequest',
  { versions: '0', flexible: '0+' },
  {
    topicId: uuid(),
    partition: int32(),
    offset: int64(), // the response begins with the batch that contains this offset
    isCheckOnly: bool(), // verify the batches without returning them
  },
)
export type ReadReplicaRequest = Infer<typeof ReadReplicaRequest>

export const ReadReplicaResponse = message(
  'ReadReplicaResponse',
  { versions: '0', flexible: '0+' },
  {
    errorCode: int16(),
    endOffset: int64(), // the end of the last valid batch that was read
    sizeBytes: int32(), // the total size of the valid batches that were read
    records: records(),
  },
)
export type ReadReplicaResponse = Infer<typeof ReadReplicaResponse>
export type ReadReplicaResponseInput = InferInput<typeof ReadReplicaResponse>
