/**
 * ResignReplicas (API key 1003, Millrace's own): a broker resigns replicas whose logs have failed or could not be opened. Other replicas
 * then lead, and no election relies on the resigned logs. Between brokers only. Kafka's equivalent (AssignReplicasToDirs and the failed
 * directories in a heartbeat) works on whole log directories, and a Millrace broker has only one.
 */
import { OWN_TAG_FIRST } from '../schema/check.ts'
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

export const ResignReplicasRequest = message(
  'ResignReplicasRequest',
  { versions: '0', flexible: '0+' },
  {
    brokerId: int32(),
    brokerEpoch: int64(),
    partitions: array(
      struct({
        topicId: uuid(),
        partitionId: int32(),
        leaderEpoch: int32(),
        hasLog: bool({ tag: OWN_TAG_FIRST, fallback: false }), // the broker keeps the log, so a later election can compare it with the other replicas' logs
        isIncomplete: bool({ tag: OWN_TAG_FIRST + 1, fallback: false }), // recovery found that synced data is missing
      }),
    ),
    // From `millrace.version` 3: where the logs of partitions without a leader end, so that the controller can elect the
    // most complete one. A request has either these or `partitions`.
    logEnds: array(
      struct({
        topicId: uuid(),
        partitionId: int32(),
        leaderEpoch: int32(), // the leader epoch in which the partition has no leader
        lastEpoch: int32(), // the leader epoch of the last valid batch; -1: none
        endOffset: int64(),
        isIncomplete: bool(),
        isSynced: bool(),
        // From `millrace.version` 4. The records below this offset are committed, and no data loss that the controller has
        // accepted includes them; 0: none.
        committedEndOffset: int64({ tag: OWN_TAG_FIRST, fallback: 0 }),
        committedEpoch: int32({ tag: OWN_TAG_FIRST + 1, fallback: -1 }), // the leader epoch of the last committed record
        epochs: array(struct({ epoch: int32(), startOffset: int64() }), { tag: OWN_TAG_FIRST + 2 }), // the newest leader epochs of the log
        isAfterCrash: bool({ tag: OWN_TAG_FIRST + 3, fallback: false }), // unsynced records may be lost
        // From `millrace.version` 5: for elections that use a recorded commit point (an offset that covers every committed record).
        partitionEpoch: int32({ tag: OWN_TAG_FIRST + 4, fallback: -1 }),
        startOffset: int64({ tag: OWN_TAG_FIRST + 5, fallback: 0 }), // the first readable offset
        isDamaged: bool({ tag: OWN_TAG_FIRST + 6, fallback: false }), // a read has found corruption
      }),
      { tag: OWN_TAG_FIRST },
    ),
    // From `millrace.version` 4: partitions whose leader lacks records that this follower knows to be committed. Such a request
    // carries nothing else.
    disputes: array(struct({ topicId: uuid(), partitionId: int32(), leaderEpoch: int32() }), {
      tag: OWN_TAG_FIRST + 1,
    }),
    // From `millrace.version` 5: partitions in which this leader has stopped committing. Such a request carries nothing else.
    commitPoints: array(
      struct({
        topicId: uuid(),
        partitionId: int32(),
        partitionEpoch: int32(),
        endOffset: int64(),
        epoch: int32(),
        startOffset: int64(),
      }),
      { tag: OWN_TAG_FIRST + 2 },
    ),
  },
)
export type ResignReplicasRequest = Infer<typeof ResignReplicasRequest>

export const ResignReplicasResponse = message(
  'ResignReplicasResponse',
  { versions: '0', flexible: '0+' },
  { throttleTimeMs: int32(), errorCode: int16(), errorMessage: string({ nullable: '0+' }) },
)
export type ResignReplicasResponse = Infer<typeof ResignReplicasResponse>
