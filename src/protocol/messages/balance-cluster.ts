/** BalanceCluster (API key 1040, Millrace's own): plans, starts, reports and cancels a run of the controller's balancer. */
import { array, bool, int16, int32, int64, int8, message, string, struct } from '../schema/fields.ts'

export const BalanceAction = { DESCRIBE: 0, PLAN: 1, START: 2, CANCEL: 3 } as const

/** The states of a balancer run, indexed by the number that responses and the metadata log use. */
export const BALANCE_STATES = ['idle', 'running', 'finished', 'cancelled', 'failed'] as const

export const BalanceClusterRequest = message(
  'BalanceClusterRequest',
  { versions: '0', flexible: '0+' },
  {
    action: int8(),
    excludedBrokers: array(int32()), // brokers from which all replicas are moved away
    minReplicationFactor: int16(), // 0 keeps the current replication factors
    allowSharedRacks: bool(),
    throttleBytesPerSecond: int64(), // 0 uses the broker's setting
  },
)

const load = struct({ replicas: int32(), leaders: int32(), bytes: int64() })

export const BalanceClusterResponse = message(
  'BalanceClusterResponse',
  { versions: '0', flexible: '0+' },
  {
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string({ nullable: '0+' }),
    state: int8(),
    isContinuous: bool(),
    reason: string({ nullable: '0+' }), // why the balancer waits or has failed
    throttleBytesPerSecond: int64(),
    // For PLAN and START, the following fields describe the plan. Otherwise they describe the run, and `moves` lists the moves in
    // progress.
    totalCount: int32(),
    totalBytes: int64(),
    doneCount: int32(),
    doneBytes: int64(),
    replicaMoveCount: int32(),
    moves: array(
      struct({
        topic: string(),
        partition: int32(),
        from: array(int32()),
        to: array(int32()),
        sizeBytes: int64(),
      }),
    ),
    brokers: array(
      struct({
        brokerId: int32(),
        rack: string({ nullable: '0+' }),
        isExcluded: bool(),
        before: load,
        after: load,
      }),
    ),
  },
)
