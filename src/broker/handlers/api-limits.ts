/**
 * What each client API may cost. An API without an entry does not compile.
 *
 * @see docs/reference/limits.md
 */
import { outcomeOf } from '../../controller/operation.ts'
import { clientApiList } from '../../protocol/apis.ts'
import type { ClientApiName, RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import type { ErrorName } from '../../protocol/errors.ts'
import type { Shape } from '../../protocol/schema/fields.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import { refuseGroupRequest } from './groups/group-refusals.ts'
import type { GroupApi } from './groups/group-refusals.ts'
import { rejectInitProducerId } from './transactions/init-producer-id.ts'
import { shareFailureResponse } from './share/share-acknowledge.ts'
import { shareGroupFailures } from './share/share-group-requests.ts'
import { rejectTxnOffsetCommit } from './transactions/transaction-requests.ts'
import type { BrokerServices } from '../services.ts'
import { CLOSE_EPOCH, OPEN_EPOCH, shareSessionKey } from '../share/share-sessions.ts'
import type { StateKindName } from '../limits/state-kinds.ts'

export interface ApiLimits<K extends ClientApiName> {
  /** What the size of the response depends on: nothing, the request's items, the broker's state, or also fetched records. */
  readonly response: 'fixed' | 'request' | 'state' | 'records'
  /** The memory of an array item, where it is known to differ from that of other APIs. */
  readonly itemBytes?: number
  /** The memory that handling takes beyond that of any request of this size. */
  readonly workBytes?: (request: RequestOf<K>, services: BrokerServices) => number
  /** The state that a request leaves behind. Produce, Fetch and the controller's APIs charge theirs in the handler. */
  readonly retains?: {
    readonly items: (request: RequestOf<K>) => readonly RetainedItem[]
    /** @param limit - The cause, for APIs that have an error message. */
    readonly reject: (request: RequestOf<K>, limit: string, apiVersion: number) => ResponseInputOf<K>
  }
}

export interface RetainedItem {
  readonly kind: StateKindName
  readonly key: string
  /** See `Ledger.findLimit`. */
  readonly addsPart: boolean
}

/** Fits a few strings of the maximum length. */
const FIXED_RESPONSE_BYTES = 256 * 1024
/** An item of one or two bytes can get an error message. */
const RESPONSE_BYTES_PER_REQUEST_BYTE = 256
/** All configs of a resource, as objects. */
const CONFIG_LIST_BYTES = 8192
/** The promises of one call to a coordinator. */
const CALL_BYTES = 1536
/** A partition that a fetch reads because its session has it. */
const TARGET_BYTES = 256

/** A partition of a waiting fetch, apart from its bytes in the frame. */
const FETCH_ITEM_BYTES = 200
/** The same for an offset that waits to be committed. */
const COMMIT_ITEM_BYTES = 350

const FIXED = { response: 'fixed' } as const
const BY_REQUEST = { response: 'request' } as const
const BY_STATE = { response: 'state' } as const

const limits: { readonly [K in ClientApiName]: ApiLimits<K> } = {
  ApiVersions: FIXED,
  SaslHandshake: FIXED,
  SaslAuthenticate: FIXED,

  // Up to 1,000 record errors do not depend on the size of the request.
  Produce: BY_STATE,
  Fetch: {
    response: 'records',
    itemBytes: FETCH_ITEM_BYTES,
    workBytes: ({ sessionId }, { fetchSessions }) =>
      (fetchSessions.peek(sessionId)?.size ?? 0) * TARGET_BYTES,
  },
  ListOffsets: BY_REQUEST,
  OffsetForLeaderEpoch: BY_REQUEST,
  DeleteRecords: BY_REQUEST,
  // Holds and pins have budgets of their own (src/broker/cut/).
  TakeCut: BY_STATE,
  RestoreBatches: FIXED,

  Metadata: BY_STATE,
  DescribeTopicPartitions: BY_STATE,
  CreateTopics: { ...BY_STATE, workBytes: ({ topics }) => topics.length * CONFIG_LIST_BYTES },
  CreatePartitions: BY_REQUEST,
  DeleteTopics: BY_REQUEST,
  DescribeConfigs: { ...BY_STATE, workBytes: ({ resources }) => resources.length * CONFIG_LIST_BYTES },
  AlterConfigs: BY_REQUEST,
  IncrementalAlterConfigs: BY_REQUEST,
  ListConfigResources: BY_STATE,

  // The registry bounds its own requests and state.
  SchemaRegistry: BY_STATE,

  FindCoordinator: BY_REQUEST,
  JoinGroup: {
    ...BY_STATE,
    retains: {
      items: ({ groupId, memberId }) => group(groupId, memberId === ''),
      reject: groupError('JoinGroup', 'GROUP_MAX_SIZE_REACHED'),
    },
  },
  SyncGroup: {
    ...BY_STATE,
    retains: {
      items: ({ groupId, assignments }) => (assignments.length > 0 ? group(groupId) : []),
      reject: groupError('SyncGroup', 'GROUP_MAX_SIZE_REACHED'),
    },
  },
  Heartbeat: FIXED,
  LeaveGroup: BY_REQUEST,
  ConsumerGroupHeartbeat: {
    ...BY_STATE,
    retains: {
      items: heartbeatItems,
      reject: (_, limit) => ({ ...heartbeatFailure(limit), memberId: null }),
    },
  },
  OffsetCommit: {
    ...BY_REQUEST,
    itemBytes: COMMIT_ITEM_BYTES,
    retains: {
      items: ({ groupId }) => group(groupId),
      reject: groupError('OffsetCommit', 'INVALID_COMMIT_OFFSET_SIZE'),
    },
  },
  OffsetFetch: { ...BY_STATE, workBytes: ({ groups }) => groups.length * CALL_BYTES },
  OffsetDelete: BY_REQUEST,
  DescribeGroups: { ...BY_STATE, workBytes: ({ groups }) => groups.length * CALL_BYTES },
  ConsumerGroupDescribe: { ...BY_STATE, workBytes: ({ groupIds }) => groupIds.length * CALL_BYTES },
  ListGroups: BY_STATE,
  DeleteGroups: { ...BY_REQUEST, workBytes: ({ groupsNames }) => groupsNames.length * CALL_BYTES },

  ShareGroupHeartbeat: {
    ...BY_STATE,
    retains: { items: heartbeatItems, reject: (_, limit) => heartbeatFailure(limit) },
  },
  ShareGroupDescribe: { ...BY_STATE, workBytes: ({ groupIds }) => groupIds.length * CALL_BYTES },
  ShareFetch: {
    response: 'records',
    workBytes: ({ groupId, memberId }, { shares }) =>
      shares.sessions.sizeOf(shareSessionKey({ groupId: groupId ?? '', memberId: memberId ?? '' })),
    retains: { items: shareSessionItems, reject: (_, limit) => shareSessionFailure(limit) },
  },
  ShareAcknowledge: {
    ...BY_REQUEST,
    retains: { items: shareSessionItems, reject: (_, limit) => shareSessionFailure(limit) },
  },
  DescribeShareGroupOffsets: { ...BY_STATE, workBytes: ({ groups }) => groups.length * CALL_BYTES },
  AlterShareGroupOffsets: {
    ...BY_REQUEST,
    retains: {
      items: ({ groupId }) => group(groupId),
      reject: (_, limit) =>
        shareGroupFailures.changeOffsets(
          outcomeOf('POLICY_VIOLATION', `Cannot change the offsets: ${limit}`),
        ),
    },
  },
  DeleteShareGroupOffsets: BY_REQUEST,

  InitProducerId: {
    ...FIXED,
    retains: {
      items: ({ transactionalId }) => transaction(transactionalId),
      reject: () => rejectInitProducerId('POLICY_VIOLATION'),
    },
  },
  // The coordinator charges the partitions, also those that a Produce adds.
  AddPartitionsToTxn: BY_REQUEST,
  AddOffsetsToTxn: FIXED,
  TxnOffsetCommit: {
    ...BY_REQUEST,
    retains: {
      items: ({ groupId }) => group(groupId),
      reject: (request) => rejectTxnOffsetCommit(request, 'INVALID_COMMIT_OFFSET_SIZE'),
    },
  },
  EndTxn: FIXED,
  WriteTxnMarkers: BY_REQUEST,
  DescribeProducers: BY_STATE,
  DescribeTransactions: {
    ...BY_STATE,
    workBytes: ({ transactionalIds }) => transactionalIds.length * CALL_BYTES,
  },
  ListTransactions: BY_STATE,

  // The handler of ChangeKeys charges the state. A pipelined response holds the stored value until it is sent.
  GetKey: { ...BY_STATE, workBytes: ({ key }, services) => valueBytes(services, key) },
  ListKeys: BY_STATE,
  ChangeKeys: {
    ...BY_STATE,
    workBytes: ({ conditions }, services) =>
      conditions.reduce((most, { key }) => Math.max(most, valueBytes(services, key)), 0),
  },
  WatchKeys: BY_STATE,
  RenewLeases: BY_REQUEST,
  RevokeLease: FIXED,
  ListLeases: BY_STATE,
  RaiseRevision: FIXED,

  DescribePermissions: BY_REQUEST,
  DescribeAcls: BY_STATE,
  CreateAcls: BY_REQUEST,
  DeleteAcls: BY_STATE,
  DescribeClientQuotas: BY_STATE,
  AlterClientQuotas: BY_REQUEST,
  DescribeUserScramCredentials: BY_STATE,
  AlterUserScramCredentials: BY_REQUEST,
  ExportCredentials: BY_STATE,

  DescribeCluster: BY_STATE,
  DescribeLogDirs: BY_STATE,
  DescribeQuorum: BY_STATE,
  ElectLeaders: BY_STATE,
  AlterPartitionReassignments: BY_REQUEST,
  ListPartitionReassignments: BY_STATE,
  UpdateFeatures: BY_REQUEST,
  AddRaftVoter: FIXED,
  RemoveRaftVoter: FIXED,
  UnregisterBroker: FIXED,
  DrainBroker: FIXED,
  CreateRestorePoint: FIXED,
  RestoreFromBucket: BY_STATE,
  ManageBucket: BY_STATE,
  BalanceCluster: BY_STATE,
}

/** An entry of the table with all of its fields, and the shape of the API's request. */
interface UniformLimits extends Pick<ApiLimits<ClientApiName>, 'response'> {
  readonly itemBytes: number | undefined
  readonly workBytes: ApiLimits<ClientApiName>['workBytes']
  readonly retains: ApiLimits<ClientApiName>['retains']
  readonly requestShape: Shape
}

// Every request reads these several times, which is faster if all have one layout.
const uniform = new Map<ClientApiName, UniformLimits>(
  clientApiList.map(({ name, request }) => {
    const { response, itemBytes, workBytes, retains }: ApiLimits<ClientApiName> = limits[name]
    return [name, { response, itemBytes, workBytes, retains, requestShape: request.shape }]
  }),
)

export function limitsOf(api: ClientApiName): UniformLimits {
  return uniform.get(api)!
}

/** The size above which a response is not built. */
export function responseSizeMax(api: ClientApiName, requestBytes: number, config: BrokerConfig): number {
  switch (limitsOf(api).response) {
    case 'fixed':
      return FIXED_RESPONSE_BYTES
    case 'request':
      return Math.min(
        FIXED_RESPONSE_BYTES + requestBytes * RESPONSE_BYTES_PER_REQUEST_BYTE,
        config.responseSizeMax,
      )
    case 'state':
      return config.responseSizeMax
    case 'records':
      // The first batch is returned whatever its size.
      return config.responseSizeMax + config.fetchBytesMax + config.messageBytesMax
  }
}

function valueBytes({ keys }: BrokerServices, key: string): number {
  const shard = keys.findShard()
  return typeof shard === 'string' ? 0 : (shard.store.find(key)?.value.length ?? 0)
}

function group(key: string, addsPart = false): RetainedItem[] {
  return [{ kind: 'group', key, addsPart }]
}

function transaction(key: string | null): RetainedItem[] {
  return key === null ? [] : [{ kind: 'transaction', key, addsPart: false }]
}

/** A member can always leave. */
function heartbeatItems({ groupId, memberEpoch }: { groupId: string; memberEpoch: number }): RetainedItem[] {
  return memberEpoch < 0 ? [] : group(groupId, memberEpoch === 0)
}

function heartbeatFailure(limit: string): ResponseInputOf<'ShareGroupHeartbeat'> & { assignment: null } {
  const failure = outcomeOf('GROUP_MAX_SIZE_REACHED', `Cannot accept the heartbeat: ${limit}`)
  return { ...shareGroupFailures.heartbeat(failure), assignment: null }
}

function shareSessionItems(request: RequestOf<'ShareFetch' | 'ShareAcknowledge'>): RetainedItem[] {
  const { groupId, memberId, shareSessionEpoch } = request
  if (groupId === null || memberId === null || shareSessionEpoch === CLOSE_EPOCH) return []
  return [
    {
      kind: 'shareSession',
      key: shareSessionKey({ groupId, memberId }),
      addsPart: shareSessionEpoch === OPEN_EPOCH,
    },
    { kind: 'sharePartitions', key: groupId, addsPart: false },
  ]
}

function shareSessionFailure(limit: string): ReturnType<typeof shareFailureResponse> {
  return shareFailureResponse({
    error: 'SHARE_SESSION_LIMIT_REACHED',
    message: `Cannot use the share session: ${limit}`,
  })
}

function groupError<K extends GroupApi>(
  api: K,
  error: ErrorName,
): (request: RequestOf<K>, limit: string, apiVersion: number) => ResponseInputOf<K> {
  // The decoded and the encodable form of a message have the same fields.
  return (request, _limit, apiVersion) =>
    refuseGroupRequest(api, request, error, apiVersion) as unknown as ResponseInputOf<K>
}
