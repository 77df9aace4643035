/**
 * FindCoordinator (API key 10): the broker that coordinates a group, a transactional id or the key store, and its address for this client.
 *
 * The first request creates the internal topic and waits for it. Until the feature level allows transactions, the error is
 * UNSUPPORTED_VERSION, which clients report instead of retrying. librdkafka retries every error except one about the
 * transactional id, so version 2, which it sends, gets that error.
 */
import { upgradeRequired, VersionLevel } from '../../../metadata/features.ts'
import type { RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import { errorCode } from '../../../protocol/errors.ts'
import type { ErrorName } from '../../../protocol/errors.ts'
import { findClientAddress } from '../../config/client-addresses.ts'
import type { BrokerServices, RequestContext } from '../../services.ts'
import { KEY_STORE_KEY_TYPE } from '../../../protocol/key-limits.ts'
import { CONSUMER_OFFSETS_TOPIC, KEYS_TOPIC, TRANSACTION_STATE_TOPIC } from '../../../metadata/topic-name.ts'

type Request = RequestOf<'FindCoordinator'>
type Response = ResponseInputOf<'FindCoordinator'>
interface Found {
  readonly key: string
  /** -1 on error, as the port. */
  readonly nodeId: number
  readonly host: string
  readonly port: number
  readonly errorCode: number
  readonly errorMessage: string | null
}

const GROUP = 0
const TRANSACTION = 1
const SHARE = 2
const KINDS = new Map<number, { service: 'groups' | 'transactions' | 'keys'; name: string; topic: string }>([
  [GROUP, { service: 'groups', name: 'group', topic: CONSUMER_OFFSETS_TOPIC }],
  [TRANSACTION, { service: 'transactions', name: 'transaction', topic: TRANSACTION_STATE_TOPIC }],
  [KEY_STORE_KEY_TYPE, { service: 'keys', name: 'key', topic: KEYS_TOPIC }],
])
/** The version in which librdkafka asks. */
const LIBRDKAFKA_VERSION = 2
/** Version from which several keys may be asked for (KIP-699). */
const SEVERAL_SINCE_VERSION = 4
/** Keys in a request: what tools ask for in one go, and an answer of 10 MB at worst. */
const KEYS_MAX = 10_000

export async function handleFindCoordinator(
  services: BrokerServices,
  request: Request,
  context: RequestContext,
): Promise<Response> {
  const { keyType } = request
  const isSeveral = context.apiVersion >= SEVERAL_SINCE_VERSION
  const keys = isSeveral ? request.coordinatorKeys : [request.key]
  if (keyType === GROUP) await services.groups.ensureTopic()
  if (keyType === TRANSACTION) await services.transactions.ensureTopic()
  if (keyType === KEY_STORE_KEY_TYPE) await services.keys.ensureTopic()
  const found = keys.map((key) =>
    keys.length > KEYS_MAX
      ? failure(
          key,
          'INVALID_REQUEST',
          `Cannot find coordinators for ${keys.length} keys: the limit is ${KEYS_MAX} per request`,
        )
      : find(services, key, keyType, context),
  )
  if (isSeveral) return { throttleTimeMs: 0, coordinators: found }
  const { nodeId, host, port, errorCode: code, errorMessage } = found[0]!
  return { throttleTimeMs: 0, errorCode: code, errorMessage, nodeId, host, port }
}

function find(services: BrokerServices, key: string, keyType: number, context: RequestContext): Found {
  if (keyType === TRANSACTION && !services.transactions.isEnabled) {
    const error =
      context.apiVersion === LIBRDKAFKA_VERSION
        ? 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED'
        : 'UNSUPPORTED_VERSION'
    return failure(
      key,
      error,
      `Cannot find a transaction coordinator: ${upgradeRequired(services.image(), VersionLevel.TRANSACTIONS)}`,
    )
  }
  if (keyType === KEY_STORE_KEY_TYPE && !services.keys.isEnabled) {
    const message = `Cannot use the key store: ${upgradeRequired(services.image(), VersionLevel.KEYS)}`
    return failure(key, 'UNSUPPORTED_VERSION', message)
  }
  const kind = KINDS.get(keyType)
  if (kind === undefined) {
    return failure(
      key,
      keyType === SHARE ? 'UNSUPPORTED_VERSION' : 'INVALID_REQUEST',
      `Cannot find a coordinator for key type ${keyType}: only types ${GROUP} (group) and ${TRANSACTION} (transaction) are supported`,
    )
  }
  const id = services[kind.service].findCoordinator(key)
  const broker = id === null ? undefined : services.image().brokers.get(id)
  const isLive = broker !== undefined && !broker.isFenced
  const address = isLive ? findClientAddress(services.config, context, broker) : null
  if (broker === undefined || address === null) {
    return failure(
      key,
      'COORDINATOR_NOT_AVAILABLE',
      `Cannot find the ${kind.name} coordinator: its partition of ${kind.topic} has no reachable leader`,
    )
  }
  return { key, nodeId: broker.id, ...address, errorCode: errorCode('NONE'), errorMessage: null }
}

function failure(key: string, error: ErrorName, errorMessage: string): Found {
  return { key, nodeId: -1, host: '', port: -1, errorCode: errorCode(error), errorMessage }
}
