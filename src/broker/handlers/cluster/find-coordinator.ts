/**
 * FindCoordinator (API key 10): finds the broker that coordinates a key, such as a group ID, and returns its address for this client.
 *
 * The first request creates the internal topic and waits for it.
 */
import type { RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import { errorCode, type ErrorName } from '../../../protocol/errors.ts'
import { findClientAddress } from '../../config/client-addresses.ts'
import type { BrokerServices, RequestContext } from '../../services.ts'
import { anyBroker } from '../api-declaration.ts'
import { CLUSTER_DENIED, perItem, type Call, type Served } from '../rule.ts'
import { GROUP_KEY_TYPE, TRANSACTION_KEY_TYPE } from '../../coordinator/coordinator-kind.ts'
import { BY_REQUEST } from '../api-limits.ts'

type Request = RequestOf<'FindCoordinator'>
type Response = ResponseInputOf<'FindCoordinator'>
interface Found {
  readonly key: string
  /** The coordinator's ID. On error it is -1, and so is `port`. */
  readonly nodeId: number
  readonly host: string
  readonly port: number
  readonly errorCode: number
  readonly errorMessage: string | null
}

const SHARE_KEY_TYPE = 2
const NO_COORDINATOR = { nodeId: -1, host: '', port: -1 }
/** The first version in which a request can have several keys (KIP-699). */
const SEVERAL_SINCE_VERSION = 4
/** The most keys in one request. It covers what tools request at once, and limits the response to 10 MB. */
const KEYS_MAX = 10_000

export const findCoordinatorApi = anyBroker<'FindCoordinator'>(authorize, handleFindCoordinator, {
  limits: BY_REQUEST,
  retryError: 'COORDINATOR_NOT_AVAILABLE',
  isReadOnly: true,
  audit: 'application traffic',
})

async function authorize(
  { access, services, context }: Call,
  request: Request,
  next: (allowed: Request) => Served<'FindCoordinator'>,
): Promise<Response> {
  const kind = services.coordinators.get(request.keyType)
  const findDenial = (key: string): Found | null => {
    const denial =
      kind === undefined
        ? access.check('CLUSTER_ACTION', 'CLUSTER')
          ? null
          : CLUSTER_DENIED
        : kind.findDenial(access, key)
    return denial && { key, ...denial, ...NO_COORDINATOR }
  }
  if (context.apiVersion < SEVERAL_SINCE_VERSION) return findDenial(request.key) ?? next(request)
  const findAllowed = async (coordinatorKeys: string[]): Promise<NonNullable<Response['coordinators']>> =>
    (await next({ ...request, coordinatorKeys })).coordinators ?? []
  return { coordinators: await perItem(request.coordinatorKeys, findDenial, findAllowed) }
}

async function handleFindCoordinator(
  services: BrokerServices,
  request: Request,
  context: RequestContext,
): Promise<Response> {
  const { keyType } = request
  const isSeveral = context.apiVersion >= SEVERAL_SINCE_VERSION
  const keys = isSeveral ? request.coordinatorKeys : [request.key]
  const kind = services.coordinators.get(keyType)
  if (kind !== undefined) await kind.ensureTopic()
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
  const kind = services.coordinators.get(keyType)
  if (kind === undefined) {
    return failure(
      key,
      keyType === SHARE_KEY_TYPE ? 'UNSUPPORTED_VERSION' : 'INVALID_REQUEST',
      `Cannot find a coordinator for key type ${keyType}: only types ${GROUP_KEY_TYPE} (group) and ${TRANSACTION_KEY_TYPE} (transaction) are supported`,
    )
  }
  const obstacle = kind.findObstacle?.() ?? null
  if (obstacle !== null) return { key, ...NO_COORDINATOR, ...obstacle }
  const id = kind.find(key)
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
  return { key, ...NO_COORDINATOR, errorCode: errorCode(error), errorMessage }
}
