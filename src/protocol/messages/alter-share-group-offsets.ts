/**
 * AlterShareGroupOffsets (API key 91): sets the start offsets of a share group without members (KIP-932).
 */
import {
  array,
  bool,
  int16,
  int32,
  int64,
  message,
  string,
  struct,
  uuid,
  type Infer,
} from '../schema/fields.ts'
import { OWN_TAG_FIRST } from '../schema/check.ts'
import { deliveryShape } from './queue-delivery.ts'

export const AlterShareGroupOffsetsRequest = message(
  'AlterShareGroupOffsetsRequest',
  { versions: '0', flexible: '0+' },
  {
    groupId: string(),
    topics: array(
      struct({
        topicName: string(),
        partitions: array(
          struct({
            partitionIndex: int32(),
            startOffset: int64(),
            delivery: struct(deliveryShape, { tag: OWN_TAG_FIRST, ignorable: true }), // Millrace extension: the full delivery state, used instead of the start offset
          }),
        ),
      }),
    ),
    keepsPositions: bool({ tag: OWN_TAG_FIRST, ignorable: true }), // Millrace extension: skip partitions that already have a position
  },
)
export type AlterShareGroupOffsetsRequest = Infer<typeof AlterShareGroupOffsetsRequest>

export const AlterShareGroupOffsetsResponse = message(
  'AlterShareGroupOffsetsResponse',
  { versions: '0', flexible: '0+' },
  {
    throttleTimeMs: int32({ fallback: 0 }),
    errorCode: int16(),
    errorMessage: string({ nullable: '0+', fallback: null }),
    responses: array(
      struct({
        topicName: string(),
        topicId: uuid(),
        partitions: array(
          struct({
            partitionIndex: int32(),
            errorCode: int16(),
            errorMessage: string({ nullable: '0+', fallback: null }),
          }),
        ),
      }),
    ),
    storesDelivery: bool({ tag: OWN_TAG_FIRST, ignorable: true }), // Millrace extension: whether the request's delivery states were stored
  },
)
export type AlterShareGroupOffsetsResponse = Infer<typeof AlterShareGroupOffsetsResponse>
