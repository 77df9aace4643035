/**
 * Writes one audit line for each item of an authorized administrative request. Fields are picked by name, so that config
 * values and credentials never reach the log.
 */
import type { LogFields } from '../../env/index.ts'
import type { ApiName, ClientApiName, RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import { errorByCode } from '../../protocol/errors.ts'
import { BalanceAction } from '../../protocol/messages/balance-cluster.ts'
import { BucketAction } from '../../protocol/messages/remote-logs.ts'
import { CutStep } from '../../protocol/messages/cut.ts'
import { nameOfCode, Operation, PatternType, Permission, ResourceType } from '../../security/acl.ts'
import type { Acl } from '../../security/acl.ts'
import type { AuditLog } from '../../security/audit.ts'
import { ANONYMOUS, principalText } from '../../security/principal.ts'
import { entityKey } from '../../security/quota.ts'
import type { Authorizer, Requester } from '../authorization/authorizer.ts'
import type { Served } from './rule.ts'

type Change = LogFields & { readonly errorCode: number | undefined }
type ListChanges<K extends ApiName> = (request: RequestOf<K>, response: ResponseInputOf<K>) => Change[]

interface TopicResult {
  readonly name: string
  readonly partitions: readonly { readonly partitionIndex: number; readonly errorCode: number }[]
}

/** Why an API has no line here: it changes nothing, it is an application's ordinary traffic, or its handler writes the lines. */
type Exemption = 'read-only' | 'application traffic' | 'audited by its handler'

/** An API without an entry does not compile. */
const CHANGES: { readonly [K in ClientApiName]: ListChanges<K> | Exemption } = {
  ApiVersions: 'read-only',
  Fetch: 'read-only',
  ListOffsets: 'read-only',
  OffsetForLeaderEpoch: 'read-only',
  DescribeTopicPartitions: 'read-only',
  DescribeConfigs: 'read-only',
  ListConfigResources: 'read-only',
  OffsetFetch: 'read-only',
  DescribeGroups: 'read-only',
  ConsumerGroupDescribe: 'read-only',
  ListGroups: 'read-only',
  ShareGroupDescribe: 'read-only',
  DescribeShareGroupOffsets: 'read-only',
  DescribeProducers: 'read-only',
  DescribeTransactions: 'read-only',
  ListTransactions: 'read-only',
  GetKey: 'read-only',
  ListKeys: 'read-only',
  WatchKeys: 'read-only',
  ListLeases: 'read-only',
  DescribePermissions: 'read-only',
  DescribeAcls: 'read-only',
  DescribeClientQuotas: 'read-only',
  DescribeUserScramCredentials: 'read-only',
  DescribeCluster: 'read-only',
  DescribeLogDirs: 'read-only',
  DescribeQuorum: 'read-only',
  ListPartitionReassignments: 'read-only',
  Produce: 'application traffic',
  FindCoordinator: 'application traffic',
  JoinGroup: 'application traffic',
  SyncGroup: 'application traffic',
  Heartbeat: 'application traffic',
  ConsumerGroupHeartbeat: 'application traffic',
  OffsetCommit: 'application traffic',
  ShareGroupHeartbeat: 'application traffic',
  ShareFetch: 'application traffic',
  ShareAcknowledge: 'application traffic',
  InitProducerId: 'application traffic',
  AddPartitionsToTxn: 'application traffic',
  AddOffsetsToTxn: 'application traffic',
  TxnOffsetCommit: 'application traffic',
  EndTxn: 'application traffic',
  ChangeKeys: 'application traffic',
  RenewLeases: 'application traffic',
  SaslHandshake: 'audited by its handler',
  SaslAuthenticate: 'audited by its handler',
  Metadata: 'audited by its handler',
  SchemaRegistry: 'audited by its handler',
  // Only an administrator names a member by its instance ID alone.
  LeaveGroup: ({ groupId, members }, { members: results, errorCode }) =>
    members.flatMap(({ memberId, groupInstanceId }, index) =>
      memberId === ''
        ? [{ groupId, groupInstanceId, errorCode: errorCode === 0 ? results?.[index]?.errorCode : errorCode }]
        : [],
    ),
  RevokeLease: ({ leaseId }, { errorCode }) => [{ leaseId, errorCode }],
  TakeCut: ({ step, topics }, { errorCode }) =>
    step === CutStep.HOLD ? [{ topicCount: topics.length, errorCode }] : [],
  RestoreBatches: ({ topic, partition, startOffset, endOffset }, { errorCode }) => [
    { topic, partition, startOffset, endOffset, errorCode },
  ],
  CreateRestorePoint: (_, { errorCode }) => [{ errorCode }],
  CreateTopics: (_, { topics }) => topics.map(topicChange),
  DeleteTopics: (_, { responses }) => responses.map(topicChange),
  CreatePartitions: (_, { results }) => results.map(topicChange),
  DeleteRecords: (_, { topics }) => partitionChanges(topics),
  DeleteGroups: (_, { results }) => results.map(({ groupId, errorCode }) => ({ groupId, errorCode })),
  OffsetDelete: ({ groupId }, { topics, errorCode }) =>
    errorCode === 0 ? partitionChanges(topics, { groupId }) : [{ groupId, errorCode }],
  AlterShareGroupOffsets: ({ groupId }, { responses, errorCode }) =>
    errorCode === 0
      ? partitionChanges(
          responses.map(({ topicName, partitions }) => ({ name: topicName, partitions })),
          { groupId },
        )
      : [{ groupId, errorCode }],
  DeleteShareGroupOffsets: ({ groupId }, { responses, errorCode }) =>
    errorCode === 0
      ? responses.map((result) => ({ groupId, topic: result.topicName, errorCode: result.errorCode }))
      : [{ groupId, errorCode }],
  AlterConfigs: configChanges,
  IncrementalAlterConfigs: configChanges,
  AlterPartitionReassignments: (_, { responses, errorCode }) =>
    errorCode === 0 ? partitionChanges(responses) : [{ errorCode }],
  WriteTxnMarkers: (_, { markers }) =>
    markers.flatMap(({ producerId, topics }) => partitionChanges(topics, { producerId })),
  ElectLeaders: ({ electionType }, { replicaElectionResults }) =>
    replicaElectionResults.flatMap(({ topic, partitionResult }) =>
      partitionResult.map(({ partitionId, errorCode }) => ({
        topic,
        partition: partitionId,
        electionType,
        errorCode,
      })),
    ),
  AddRaftVoter: ({ voterId }, { errorCode }) => [{ voterId, errorCode }],
  RemoveRaftVoter: ({ voterId }, { errorCode }) => [{ voterId, errorCode }],
  UnregisterBroker: ({ brokerId }, { errorCode }) => [{ brokerId, errorCode }],
  RestoreFromBucket: ({ isForced }, { topics, errorCode }) =>
    errorCode === 0
      ? topics.map(({ name }) => ({ topic: name, isForced, errorCode }))
      : [{ isForced, errorCode }],
  ManageBucket: ({ action, pointId }, { errorCode, points }) => {
    const name = Object.entries(BucketAction).find(([, value]) => value === action)?.[0]
    if (name === undefined || action === BucketAction.LIST) return []
    return [{ action: name.toLowerCase(), pointId: points.at(-1)?.id ?? pointId, errorCode }]
  },
  BalanceCluster: ({ action }, { errorCode }) =>
    action === BalanceAction.START || action === BalanceAction.CANCEL
      ? [{ action: action === BalanceAction.START ? 'start' : 'cancel', errorCode }]
      : [],
  DrainBroker: ({ brokerId }, { errorCode }) => [{ brokerId, errorCode }],
  RaiseRevision: ({ revision }, { errorCode }) => [{ revision, errorCode }],
  UpdateFeatures: ({ featureUpdates }, { errorCode }) =>
    featureUpdates.map(({ feature, maxVersionLevel }) => ({
      feature,
      featureLevel: maxVersionLevel,
      errorCode,
    })),
  CreateAcls: ({ creations }, { results }) =>
    creations.map((acl, index) =>
      aclChange({ ...acl, patternType: acl.resourcePatternType }, results[index]?.errorCode),
    ),
  DeleteAcls: (_, { filterResults }) =>
    filterResults.flatMap(({ matchingAcls, errorCode }) =>
      errorCode === 0
        ? matchingAcls.map((acl) =>
            aclChange({ ...acl, patternType: acl.patternType ?? PatternType.LITERAL }, acl.errorCode),
          )
        : [{ errorCode }],
    ),
  AlterUserScramCredentials: ({ deletions }, { results }) => {
    const deleted = new Set(deletions.map(({ name }) => name))
    return results.map(({ user, errorCode }) => ({
      user,
      action: deleted.has(user) ? 'delete' : 'set',
      errorCode,
    }))
  },
  ExportCredentials: (_, { errorCode, credentials }) => [{ credentialCount: credentials.length, errorCode }],
  AlterClientQuotas: ({ entries }, response) =>
    entries.map(({ entity, ops }, index) => ({
      entity: entityKey(entity),
      quotas: ops.map(({ key, value, remove }) => `${key}=${remove ? 'none' : value}`).join(','),
      errorCode: response.entries[index]?.errorCode,
    })),
}

/** Anonymous changes on a broker without an authorizer are not logged. */
export function isAudited(
  { authorizer }: { readonly authorizer: Authorizer },
  { principal }: Requester,
): boolean {
  return authorizer.isEnabled || principal.name !== ANONYMOUS.name
}

/** Returns `served`, and logs its changes once it has completed. */
export function auditChanges(
  audit: AuditLog,
  api: ClientApiName,
  request: RequestOf<ClientApiName>,
  { principal, clientHost, clientId }: Requester,
  served: Served<ClientApiName>,
): Served<ClientApiName> {
  const listChanges: ListChanges<ClientApiName> | Exemption = CHANGES[api]
  if (typeof listChanges === 'string' || ('validateOnly' in request && request.validateOnly)) return served
  const requester = { principal: principalText(principal), host: clientHost.slice(1), clientId, api }
  return Promise.resolve(served).then((response) => {
    for (const { errorCode = 0, ...fields } of response === null ? [] : listChanges(request, response))
      audit.write('change', { ...requester, ...fields, result: errorByCode(errorCode).name })
    return response
  })
}

function topicChange({
  name,
  errorCode,
}: {
  readonly name: string | null
  readonly errorCode: number
}): Change {
  return { topic: name, errorCode }
}

function partitionChanges(topics: readonly TopicResult[], fields: LogFields = {}): Change[] {
  return topics.flatMap(({ name, partitions }) =>
    partitions.map(({ partitionIndex, errorCode }) => ({
      ...fields,
      topic: name,
      partition: partitionIndex,
      errorCode,
    })),
  )
}

function configChanges(
  { resources }: RequestOf<'AlterConfigs'>,
  { responses }: ResponseInputOf<'AlterConfigs'>,
): Change[] {
  const codes = new Map(
    responses.map((each) => [`${each.resourceType} ${each.resourceName}`, each.errorCode]),
  )
  return resources.map(({ resourceType, resourceName, configs }) => ({
    configResourceType: resourceType,
    resourceName,
    keys: configs.map(({ name }) => name).join(','),
    errorCode: codes.get(`${resourceType} ${resourceName}`),
  }))
}

function aclChange(acl: Acl, errorCode: number | undefined): Change {
  return {
    aclPrincipal: acl.principal,
    aclHost: acl.host,
    permission: nameOfCode(Permission, acl.permissionType),
    operation: nameOfCode(Operation, acl.operation),
    resourceType: nameOfCode(ResourceType, acl.resourceType),
    patternType: nameOfCode(PatternType, acl.patternType),
    resourceName: acl.resourceName,
    errorCode,
  }
}
