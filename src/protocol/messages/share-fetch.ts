/**
 * ShareFetch (API key 78): acknowledges records and acquires more for a member of a share group (KIP-932).
 *
 * v1 the first stable version
 * v2 acquire mode (KIP-1206), lock renewal (KIP-1222)
 */
import {
  array,
  bool,
  int16,
  int32,
  int64,
  int8,
  message,
  records,
  string,
  struct,
  uuid,
  type Infer,
} from '../schema/fields.ts'
import { OWN_TAG_FIRST } from '../schema/check.ts'
import { acknowledgementBatches, currentLeader, nodeEndpoints, receivedShape } from './share-acknowledge.ts'

/** Values of `shareAcquireMode`: whether `maxRecords` may be exceeded to acquire whole batches. */
export const SHARE_ACQUIRE_MODES = { batchOptimized: 0, recordLimit: 1 } as const

/**
 * Values of Millrace's `workerState` field. A worker that fetches from several brokers uses it to report its overall state.
 * `alone` means that the worker holds no record and none of its other fetches can acquire one. Only such a worker is given a suspect
 * (a record that may have crashed an earlier worker).
 */
export const WORKER_STATES = { unknown: 0, busy: 1, alone: 2 } as const

/**
 * Bits of Millrace's `backlog` field:
 * - `ready`: more records may be ready.
 * - `suspectWaits`: a suspect record waits for a worker in the `alone` state.
 * - `suspectSent`: the response contains a suspect record.
 * - `mayPrefetch`: the group has `share.adaptive.prefetch.enable`, and no last attempt waits for a free slot.
 * - `awaitsMember`: a record waits for another record with the same key, which this member holds.
 * - `delaysRetries`: the broker honours `retryAfterMs`.
 */
export const BACKLOG_BITS = {
  ready: 1,
  suspectWaits: 2,
  suspectSent: 4,
  mayPrefetch: 8,
  awaitsMember: 16,
  delaysRetries: 32,
} as const

/**
 * Bits of Millrace's `features` field:
 * - `postpones`: the broker honours `ATTEMPT_USES.unused`.
 * - `yields`: a waiting fetch returns as soon as another request arrives on its connection.
 * - `hasSettings`: the response has the queue's settings, among them the bit `storesOutcomes`.
 * - `limitsKeys`: the queue limits how many records of one key are locked at a time.
 * - `readsReceived`: the broker honours `listsReceived`.
 * - `needsDueTimes`: the queue has delays and a dead-letter topic, so a worker rejects a job whose not-before header is no time.
 */
export const FEATURE_BITS = {
  postpones: 1,
  yields: 2,
  hasSettings: 4,
  storesOutcomes: 8,
  limitsKeys: 16,
  readsReceived: 32,
  needsDueTimes: 64,
} as const

/** Special values of Millrace's `urgency` field, which is otherwise the index of a priority. */
export const URGENCY = { noPriorities: -1, noneReady: 127 } as const

export const ShareFetchRequest = message(
  'ShareFetchRequest',
  { versions: '1-2', flexible: '1+' },
  {
    groupId: string({ nullable: '1+', fallback: null }),
    memberId: string({ nullable: '1+' }),
    shareSessionEpoch: int32(), // 0 opens the session, -1 closes it
    maxWaitMs: int32(),
    minBytes: int32(),
    maxBytes: int32({ fallback: 0x7fffffff }),
    maxRecords: int32(),
    batchSize: int32(),
    shareAcquireMode: int8({ versions: '2+', ignorable: true, fallback: 0 }),
    isRenewAck: bool({ versions: '2+', fallback: false }),
    topics: array(
      struct({
        topicId: uuid(),
        partitions: array(struct({ partitionIndex: int32(), acknowledgementBatches, ...receivedShape })),
      }),
    ),
    forgottenTopicsData: array(struct({ topicId: uuid(), partitions: array(int32()) }), { fallback: [] }),
    brokerId: int32({ tag: OWN_TAG_FIRST, ignorable: true, fallback: -1 }), // Millrace extension: the session's broker, for forwarding
    // Millrace extension: see `WORKER_STATES`. If it is set and `maxRecords` is 0, the request waits until records are ready and
    // acquires none.
    workerState: int8({ tag: OWN_TAG_FIRST + 1, ignorable: true, fallback: 0 }),
    // Millrace extension, sent when a session opens: how long the member keeps its locks after its connection is lost.
    reconnectMs: int32({ tag: OWN_TAG_FIRST + 2, ignorable: true, fallback: 0 }),
    // Millrace extension: the least urgent priority that may be acquired, because another broker has records of that priority.
    urgencyMax: int8({ tag: OWN_TAG_FIRST + 3, ignorable: true, fallback: URGENCY.noneReady }),
    // Millrace extension: how many records the worker can start at once. A response has no more last attempts than that.
    freeSlots: int32({ tag: OWN_TAG_FIRST + 4, ignorable: true, fallback: 16 }),
    wantedSide: int8({ tag: OWN_TAG_FIRST + 5, ignorable: true, fallback: 0 }), // Millrace extension: the one of `SIDES` that is behind over all brokers
  },
)
export type ShareFetchRequest = Infer<typeof ShareFetchRequest>

export const ShareFetchResponse = message(
  'ShareFetchResponse',
  { versions: '1-2', flexible: '1+' },
  {
    throttleTimeMs: int32({ fallback: 0 }),
    errorCode: int16(),
    errorMessage: string({ nullable: '1+', fallback: null }),
    acquisitionLockTimeoutMs: int32(),
    responses: array(
      struct({
        topicId: uuid(),
        partitions: array(
          struct({
            partitionIndex: int32(),
            errorCode: int16(),
            errorMessage: string({ nullable: '1+', fallback: null }),
            acknowledgeErrorCode: int16(),
            acknowledgeErrorMessage: string({ nullable: '1+', fallback: null }),
            currentLeader,
            records: records(), // whole batches, which may hold records that were not acquired
            acquiredRecords: array(
              struct({ firstOffset: int64(), lastOffset: int64(), deliveryCount: int16() }),
            ),
          }),
        ),
      }),
    ),
    nodeEndpoints,
    backlog: int8({ tag: OWN_TAG_FIRST, ignorable: true, fallback: -1 }), // Millrace extension: `BACKLOG_BITS`, sent if the request has a `workerState`
    // Millrace extension, sent with `backlog`: the most urgent priority that has records ready, as its index in `share.priorities`.
    urgency: int8({ tag: OWN_TAG_FIRST + 1, ignorable: true, fallback: -1 }),
    // Millrace extension, sent with `backlog`: the wall-clock time by which the broker delays records; 0 if the queue ignores delays.
    delayTimeMs: int64({ tag: OWN_TAG_FIRST + 2, ignorable: true, fallback: 0 }),
    // Millrace extensions, sent with `backlog`: `FEATURE_BITS`, and the settings of the queue that a worker follows.
    features: int8({ tag: OWN_TAG_FIRST + 3, ignorable: true, fallback: 0 }),
    priorities: string({ tag: OWN_TAG_FIRST + 4, ignorable: true }), // separated by commas; empty if there is only one
    retryBackoffMs: int32({ tag: OWN_TAG_FIRST + 5, ignorable: true, fallback: 1000 }),
    retryBackoffMaxMs: int32({ tag: OWN_TAG_FIRST + 6, ignorable: true, fallback: 300_000 }),
    retryJitterPercent: int8({ tag: OWN_TAG_FIRST + 7, ignorable: true, fallback: 0 }),
    deliveryLimit: int32({ tag: OWN_TAG_FIRST + 8, ignorable: true, fallback: 0 }), // 0 if it is not reported
    // Millrace extensions: the bits of `SIDES` that are still ready, and how many of the acquired records are on the due side.
    readySides: int8({ tag: OWN_TAG_FIRST + 9, ignorable: true, fallback: 0 }),
    dueCount: int32({ tag: OWN_TAG_FIRST + 10, ignorable: true, fallback: 0 }),
  },
)
export type ShareFetchResponse = Infer<typeof ShareFetchResponse>
