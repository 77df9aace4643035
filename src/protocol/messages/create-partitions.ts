/**
 * CreatePartitions (API key 37): gives topics more partitions (KIP-195).
 *
 * v1 throttles after the response (KIP-219) · v2 flexible (KIP-482) · v3 THROTTLING_QUOTA_EXCEEDED (KIP-599)
 */
import { array, bool, int16, int32, message, string, struct, type Infer } from '../schema/fields.ts'

export const CreatePartitionsRequest = message(
  'CreatePartitionsRequest',
  { versions: '0-3', flexible: '2+' },
  {
    topics: array(
      struct({
        name: string(),
        count: int32(), // the new total number of partitions
        assignments: array(
          struct({
            brokerIds: array(int32()), // the replicas of one new partition; the first is the preferred leader
          }),
          { nullable: '0+' },
        ), // null lets the controller choose
      }),
    ),
    timeoutMs: int32(),
    validateOnly: bool(),
  },
)
export type CreatePartitionsRequest = Infer<typeof CreatePartitionsRequest>

export const CreatePartitionsResponse = message(
  'CreatePartitionsResponse',
  { versions: '0-3', flexible: '2+' },
  {
    throttleTimeMs: int32({ fallback: 0 }),
    results: array(
      struct({
        name: string(),
        errorCode: int16(),
        errorMessage: string({ nullable: '0+', fallback: null }),
      }),
    ),
  },
)
export type CreatePartitionsResponse = Infer<typeof CreatePartitionsResponse>
