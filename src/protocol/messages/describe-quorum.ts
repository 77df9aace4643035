/**
 * DescribeQuorum (API key 55): the voters of the metadata quorum, its leader, and the progress of each
 * replica (KIP-595).
 *
 * v1 times of the last fetches (KIP-836) · v2 messages, directory ids and addresses of nodes (KIP-853)
 */
import { OWN_TAG_FIRST } from '../schema/check.ts'
import {
  array,
  int16,
  int32,
  int64,
  message,
  string,
  struct,
  uint16,
  uuid,
  type Infer,
} from '../schema/fields.ts'

export const DescribeQuorumRequest = message(
  'DescribeQuorumRequest',
  { versions: '0-2', flexible: '0+' },
  {
    topics: array(
      struct({
        topicName: string(),
        partitions: array(struct({ partitionIndex: int32() })),
      }),
    ),
  },
)
export type DescribeQuorumRequest = Infer<typeof DescribeQuorumRequest>

/** The progress of one replica. Times are the leader's wall clock in ms, or -1 if unknown. */
const replicaState = struct({
  replicaId: int32(),
  replicaDirectoryId: uuid({ versions: '2+' }),
  logEndOffset: int64(),
  lastFetchTimestamp: int64({ versions: '1+', ignorable: true, fallback: -1 }),
  lastCaughtUpTimestamp: int64({ versions: '1+', ignorable: true, fallback: -1 }),
})

export const DescribeQuorumResponse = message(
  'DescribeQuorumResponse',
  { versions: '0-2', flexible: '0+' },
  {
    errorCode: int16(),
    errorMessage: string({ versions: '2+', nullable: '2+', ignorable: true }),
    topics: array(
      struct({
        topicName: string(),
        partitions: array(
          struct({
            partitionIndex: int32(),
            errorCode: int16(),
            errorMessage: string({ versions: '2+', nullable: '2+', ignorable: true }),
            leaderId: int32(), // -1 while there is none
            leaderEpoch: int32(),
            highWatermark: int64(),
            currentVoters: array(replicaState),
            observers: array(replicaState),
            // Millrace extension: the nodes that refuse to follow the leader because it lacks committed metadata that they hold.
            refusingIds: array(int32(), { tag: OWN_TAG_FIRST }),
            // Millrace extension: the previous directory IDs of voters whose vote the controller has moved to a new directory.
            formerVoters: array(struct({ replicaId: int32(), replicaDirectoryId: uuid() }), {
              tag: OWN_TAG_FIRST + 1,
            }),
          }),
        ),
      }),
    ),
    nodes: array(
      struct({
        nodeId: int32({ versions: '2+' }),
        listeners: array(
          struct({
            name: string({ versions: '2+' }),
            host: string({ versions: '2+' }),
            port: uint16({ versions: '2+' }),
          }),
          { versions: '2+' },
        ),
      }),
      { versions: '2+' },
    ),
  },
)
export type DescribeQuorumResponse = Infer<typeof DescribeQuorumResponse>
