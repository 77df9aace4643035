/**
 * BrokerHeartbeat (API key 63): a broker renews its session with the controller, and requests changes of its
 * state (KIP-631). Between brokers only.
 *
 * v1 directories that failed (KIP-858). Version 2, about directories that take no new partitions, is not served: Millrace does
 * not cordon directories.
 */
import { OWN_TAG_FIRST } from '../schema/check.ts'
import { array, bool, int16, int32, int64, message, uuid, type Infer } from '../schema/fields.ts'

export const BrokerHeartbeatRequest = message(
  'BrokerHeartbeatRequest',
  { versions: '0-1', flexible: '0+' },
  {
    brokerId: int32(),
    brokerEpoch: int64({ fallback: -1 }),
    currentMetadataOffset: int64(), // the offset of the last metadata record that the broker has applied
    wantFence: bool(),
    wantShutDown: bool(),
    offlineLogDirs: array(uuid(), { versions: '1+', tag: 0 }),
    // Millrace extensions: the last metadata record whose logs have also been created or removed (-2: the same as
    // `currentMetadataOffset`), and the state of the disk.
    openedMetadataOffset: int64({ versions: '1+', tag: OWN_TAG_FIRST, ignorable: true, fallback: -2 }),
    isDiskStalled: bool({ versions: '1+', tag: OWN_TAG_FIRST + 1, ignorable: true, fallback: false }),
    diskSyncMs: int32({ versions: '1+', tag: OWN_TAG_FIRST + 2, ignorable: true, fallback: 0 }),
    // Millrace extensions: the results of this broker's probes of the other live brokers, if it is probing.
    reachableBrokers: array(int32(), { versions: '1+', tag: OWN_TAG_FIRST + 3, ignorable: true }),
    unreachableBrokers: array(int32(), { versions: '1+', tag: OWN_TAG_FIRST + 4, ignorable: true }),
    // The broker's explicit `min.insync.replicas`, or 0. A new controller has not seen the registration.
    minInsyncReplicas: int32({ versions: '1+', tag: OWN_TAG_FIRST + 5, ignorable: true, fallback: 0 }),
  },
)
export type BrokerHeartbeatRequest = Infer<typeof BrokerHeartbeatRequest>

export const BrokerHeartbeatResponse = message(
  'BrokerHeartbeatResponse',
  { versions: '0-1', flexible: '0+' },
  {
    throttleTimeMs: int32(),
    errorCode: int16(),
    isCaughtUp: bool({ fallback: false }),
    isFenced: bool({ fallback: true }),
    shouldShutDown: bool(),
    // Millrace extension: asks the broker to probe the others, because some broker cannot reach another.
    shouldProbe: bool({ versions: '1+', tag: OWN_TAG_FIRST, ignorable: true, fallback: false }),
    // Millrace extension: the end offset of the committed metadata. The heartbeat renews the broker's lease only once the broker
    // has applied that much.
    metadataEndOffset: int64({ versions: '1+', tag: OWN_TAG_FIRST + 1, ignorable: true, fallback: 0 }),
  },
)
export type BrokerHeartbeatResponse = Infer<typeof BrokerHeartbeatResponse>
