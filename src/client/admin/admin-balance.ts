/** Administration of the controller's balancer. Control plane. */
import type { ResponseOf } from '../../protocol/apis.ts'
import { BALANCE_STATES, BalanceAction } from '../../protocol/messages/balance-cluster.ts'
import { brokerError, ClientError } from '../client-error.ts'
import type { BalanceOptions, BalancePlan, BalanceStatus } from './admin-balance-types.ts'
import type { AdminRequests } from './admin-requests.ts'
import type { AdminOptions } from './admin-types.ts'

export async function plan(
  requests: AdminRequests,
  action: 'PLAN' | 'START',
  options: BalanceOptions,
): Promise<BalancePlan> {
  const { totalCount, replicaMoveCount, totalBytes, throttleBytesPerSecond, moves, brokers } = await call(
    requests,
    action,
    options,
  )
  return { totalCount, replicaMoveCount, totalBytes, throttleBytesPerSecond, moves, brokers }
}

export async function status(
  requests: AdminRequests,
  action: 'DESCRIBE' | 'CANCEL',
  options: AdminOptions,
): Promise<BalanceStatus> {
  const {
    state,
    isContinuous,
    reason,
    throttleBytesPerSecond,
    totalCount,
    totalBytes,
    doneCount,
    doneBytes,
    moves,
  } = await call(requests, action, options)
  return {
    state: BALANCE_STATES[state] ?? 'idle',
    isContinuous,
    reason,
    throttleBytesPerSecond,
    totalCount,
    totalBytes,
    doneCount,
    doneBytes,
    moves,
  }
}

async function call(
  requests: AdminRequests,
  action: keyof typeof BalanceAction,
  options: BalanceOptions,
): Promise<ResponseOf<'BalanceCluster'>> {
  const attempted =
    action === 'DESCRIBE'
      ? 'Cannot describe the balancer'
      : action === 'CANCEL'
        ? 'Cannot cancel the balancer run'
        : 'Cannot balance the cluster'
  const { exclude = [], minReplicationFactor, allowSharedRacks = false, throttleBytesPerSecond } = options
  const check = (name: string, value: number | undefined, min: number, max: number): void => {
    if (value === undefined || (Number.isInteger(value) && value >= min && value <= max)) return
    throw new ClientError(
      'CLIENT_BAD_ARGUMENT',
      `${attempted}: ${name} must be a whole number from ${min} to ${max}`,
    )
  }
  for (const id of exclude) check('a broker ID', id, 0, 2 ** 31 - 1)
  check('minReplicationFactor', minReplicationFactor, 1, 2 ** 15 - 1)
  check('the throttle', throttleBytesPerSecond, 1024, Number.MAX_SAFE_INTEGER)
  // Use `ask`, which retries after a lost connection. That is safe, because every action is idempotent.
  const response = await requests.ask('BalanceCluster', attempted, options, () => ({
    action: BalanceAction[action],
    excludedBrokers: exclude,
    minReplicationFactor: minReplicationFactor ?? 0,
    allowSharedRacks,
    throttleBytesPerSecond: throttleBytesPerSecond ?? 0,
  }))
  if (response.errorCode !== 0) throw brokerError(attempted, response.errorCode, response.errorMessage)
  return response
}
