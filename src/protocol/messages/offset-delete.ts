/**
 * OffsetDelete (API key 47): deletes a group's committed offsets for topics that the group does not subscribe to (KIP-496).
 *
 * Never flexible.
 */
import { array, int16, int32, message, string, struct, type Infer } from '../schema/fields.ts'

export const OffsetDeleteRequest = message(
  'OffsetDeleteRequest',
  { versions: '0', flexible: 'none' },
  {
    groupId: string(),
    topics: array(struct({ name: string(), partitions: array(struct({ partitionIndex: int32() })) })),
  },
)
export type OffsetDeleteRequest = Infer<typeof OffsetDeleteRequest>

export const OffsetDeleteResponse = message(
  'OffsetDeleteResponse',
  { versions: '0', flexible: 'none' },
  {
    errorCode: int16(),
    throttleTimeMs: int32({ ignorable: true, fallback: 0 }),
    topics: array(
      struct({ name: string(), partitions: array(struct({ partitionIndex: int32(), errorCode: int16() })) }),
    ),
  },
)
export type OffsetDeleteResponse = Infer<typeof OffsetDeleteResponse>
