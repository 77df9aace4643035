/**
 * ReportLogs (API key 1010, Millrace's own): a broker reports where its logs end for partitions without a leader, so that
 * the controller can elect the most complete one. Between brokers only, from `millrace.version` 3.
 */
import { array, bool, int16, int32, int64, message, struct, uuid } from '../schema/fields.ts'
import type { Infer, InferInput } from '../schema/fields.ts'

export const ReportLogsRequest = message(
  'ReportLogsRequest',
  { versions: '0', flexible: '0+' },
  {
    brokerId: int32(),
    brokerEpoch: int64(),
    partitions: array(
      struct({
        topicId: uuid(),
        partitionId: int32(),
        leaderEpoch: int32(), // in which the partition has no leader
        lastEpoch: int32(), // of the last valid batch; -1: none
        endOffset: int64(),
        isIncomplete: bool(),
        isSynced: bool(),
      }),
    ),
  },
)
export type ReportLogsRequest = Infer<typeof ReportLogsRequest>
export type ReportLogsRequestInput = InferInput<typeof ReportLogsRequest>

export const ReportLogsResponse = message(
  'ReportLogsResponse',
  { versions: '0', flexible: '0+' },
  { throttleTimeMs: int32(), errorCode: int16() },
)
export type ReportLogsResponse = Infer<typeof ReportLogsResponse>
export type ReportLogsResponseInput = InferInput<typeof ReportLogsResponse>
