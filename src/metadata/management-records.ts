/** The metadata of the balancer and of dedicated controllers. Both records need feature level 3. */
import {
  array,
  bool,
  int16,
  int32,
  int64,
  int8,
  message,
  string,
  struct,
  uuid,
  type Infer,
} from '../protocol/schema/fields.ts'

/** Replaces the state of the balancer's latest run. The rest of the plan is not stored: a new controller plans again. */
export const BalanceRunRecord = message(
  'BalanceRunRecord',
  { versions: '0', flexible: '0+' },
  {
    state: int8(), // an index of BALANCE_STATES
    reason: string({ nullable: '0+' }), // why the run failed
    excludedBrokers: array(int32()), // the brokers that this run has excluded
    minReplicationFactor: int16(),
    allowSharedRacks: bool(),
    throttleBytesPerSecond: int64(), // 0 means balancer.throttle.bytes.per.second
    totalCount: int32(),
    totalBytes: int64(),
    doneCount: int32(),
    doneBytes: int64(),
    moves: array(
      struct({
        topicId: uuid(),
        partitionId: int32(),
        from: array(int32()),
        to: array(int32()),
        sizeBytes: int64(),
      }),
    ), // the reassignments in progress that the run has started
  },
)

export type BalanceRun = Readonly<Infer<typeof BalanceRunRecord>>

/** Records that a node runs without the broker role. It applies until the node registers as a broker. */
export const DedicatedControllerRecord = message(
  'DedicatedControllerRecord',
  { versions: '0', flexible: '0+' },
  { nodeId: int32() },
)
