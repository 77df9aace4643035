/**
 * The table of APIs: number, messages, and versions. An API that is not listed here is not served.
 *
 * `versions` are those with codecs. `advertised` is what ApiVersions announces. They are the same but for
 * Produce: old librdkafka takes a broker that does not announce Produce v0 for one without compression and
 * silently sends uncompressed (KAFKA-18659). So 0 is announced, and versions 0 to 2 are rejected if a client
 * sends them, as by Kafka.
 *
 * `audience` says who may send it. An API for peers is never advertised, and is not served on the connection
 * of a client, which could otherwise pose as a replica or a broker (faults.md X4). An API for clients is for
 * peers as well: brokers forward the requests that another broker must handle. To open a peer-only Kafka API to clients, declare
 * it with `api` instead of `peerApi`, and write its handler; the handler table does not compile without one.
 */
import { AlterConfigsRequest, AlterConfigsResponse } from './messages/alter-configs.ts'
import { ApiVersionsRequest, ApiVersionsResponse } from './messages/api-versions.ts'
import { CreatePartitionsRequest, CreatePartitionsResponse } from './messages/create-partitions.ts'
import { CreateTopicsRequest, CreateTopicsResponse } from './messages/create-topics.ts'
import {
  HoldCommitsRequest,
  HoldCommitsResponse,
  MarkPartitionsRequest,
  MarkPartitionsResponse,
  TakeCutRequest,
  TakeCutResponse,
} from './messages/cut.ts'
import { ExportCredentialsRequest, ExportCredentialsResponse } from './messages/export-credentials.ts'
import { RestoreBatchesRequest, RestoreBatchesResponse } from './messages/restore-batches.ts'
import {
  ForwardSchemaRequestRequest,
  ForwardSchemaRequestResponse,
  SchemaRegistryRequest,
  SchemaRegistryResponse,
} from './messages/schema-registry.ts'
import { DeleteRecordsRequest, DeleteRecordsResponse } from './messages/delete-records.ts'
import { DeleteTopicsRequest, DeleteTopicsResponse } from './messages/delete-topics.ts'
import { DescribeClusterRequest, DescribeClusterResponse } from './messages/describe-cluster.ts'
import { DescribeConfigsRequest, DescribeConfigsResponse } from './messages/describe-configs.ts'
import { AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse } from './messages/alter-replica-log-dirs.ts'
import {
  CreateDelegationTokenRequest,
  CreateDelegationTokenResponse,
  DescribeDelegationTokenRequest,
  DescribeDelegationTokenResponse,
  ExpireDelegationTokenRequest,
  ExpireDelegationTokenResponse,
  RenewDelegationTokenRequest,
  RenewDelegationTokenResponse,
} from './messages/delegation-tokens.ts'
import { DescribeLogDirsRequest, DescribeLogDirsResponse } from './messages/describe-log-dirs.ts'
import {
  DescribeTopicPartitionsRequest,
  DescribeTopicPartitionsResponse,
} from './messages/describe-topic-partitions.ts'
import { AddPartitionsToTxnRequest, AddPartitionsToTxnResponse } from './messages/add-partitions-to-txn.ts'
import { AddOffsetsToTxnRequest, AddOffsetsToTxnResponse } from './messages/add-offsets-to-txn.ts'
import { EndTxnRequest, EndTxnResponse } from './messages/end-txn.ts'
import { WriteTxnMarkersRequest, WriteTxnMarkersResponse } from './messages/write-txn-markers.ts'
import { TxnOffsetCommitRequest, TxnOffsetCommitResponse } from './messages/txn-offset-commit.ts'
import { DescribeProducersRequest, DescribeProducersResponse } from './messages/describe-producers.ts'
import {
  DescribeTransactionsRequest,
  DescribeTransactionsResponse,
} from './messages/describe-transactions.ts'
import { ListTransactionsRequest, ListTransactionsResponse } from './messages/list-transactions.ts'
import { FetchRequest, FetchResponse } from './messages/fetch.ts'
import {
  IncrementalAlterConfigsRequest,
  IncrementalAlterConfigsResponse,
} from './messages/incremental-alter-configs.ts'
import { InitProducerIdRequest, InitProducerIdResponse } from './messages/init-producer-id.ts'
import { ListConfigResourcesRequest, ListConfigResourcesResponse } from './messages/list-config-resources.ts'
import { ListOffsetsRequest, ListOffsetsResponse } from './messages/list-offsets.ts'
import { MetadataRequest, MetadataResponse } from './messages/metadata.ts'
import {
  OffsetForLeaderEpochRequest,
  OffsetForLeaderEpochResponse,
} from './messages/offset-for-leader-epoch.ts'
import { ProduceRequest, ProduceResponse } from './messages/produce.ts'
import { AllocateProducerIdsRequest, AllocateProducerIdsResponse } from './messages/allocate-producer-ids.ts'
import { AlterPartitionRequest, AlterPartitionResponse } from './messages/alter-partition.ts'
import {
  AlterPartitionReassignmentsRequest,
  AlterPartitionReassignmentsResponse,
} from './messages/alter-partition-reassignments.ts'
import { DescribePermissionsRequest, DescribePermissionsResponse } from './messages/describe-permissions.ts'
import { BalanceClusterRequest, BalanceClusterResponse } from './messages/balance-cluster.ts'
import { BrokerHeartbeatRequest, BrokerHeartbeatResponse } from './messages/broker-heartbeat.ts'
import { BrokerRegistrationRequest, BrokerRegistrationResponse } from './messages/broker-registration.ts'
import { DescribeQuorumRequest, DescribeQuorumResponse } from './messages/describe-quorum.ts'
import {
  AlterQueueRequest,
  AlterQueueResponse,
  CommitQueueRequest,
  CommitQueueResponse,
} from './messages/alter-queue.ts'
import { DrainBrokerRequest, DrainBrokerResponse } from './messages/drain-broker.ts'
import { ElectLeadersRequest, ElectLeadersResponse } from './messages/elect-leaders.ts'
import { ForwardRequest, ForwardResponse } from './messages/forward.ts'
import {
  ListPartitionReassignmentsRequest,
  ListPartitionReassignmentsResponse,
} from './messages/list-partition-reassignments.ts'
import {
  CreateAclsRequest,
  CreateAclsResponse,
  DeleteAclsRequest,
  DeleteAclsResponse,
  DescribeAclsRequest,
  DescribeAclsResponse,
} from './messages/acls.ts'
import {
  AlterClientQuotasRequest,
  AlterClientQuotasResponse,
  DescribeClientQuotasRequest,
  DescribeClientQuotasResponse,
} from './messages/client-quotas.ts'
import { AddRaftVoterRequest, AddRaftVoterResponse } from './messages/add-raft-voter.ts'
import { RemoveRaftVoterRequest, RemoveRaftVoterResponse } from './messages/remove-raft-voter.ts'
import { SaslHandshakeRequest, SaslHandshakeResponse } from './messages/sasl-handshake.ts'
import { SaslAuthenticateRequest, SaslAuthenticateResponse } from './messages/sasl-authenticate.ts'
import {
  DescribeUserScramCredentialsRequest,
  DescribeUserScramCredentialsResponse,
} from './messages/describe-user-scram-credentials.ts'
import {
  AlterUserScramCredentialsRequest,
  AlterUserScramCredentialsResponse,
} from './messages/alter-user-scram-credentials.ts'
import { ReadReplicaRequest, ReadReplicaResponse } from './messages/read-replica.ts'
import {
  CommitRemoteLogRequest,
  CommitRemoteLogResponse,
  CreateRestorePointRequest,
  CreateRestorePointResponse,
  PollUploadsRequest,
  PollUploadsResponse,
  ReadProducerStateRequest,
  ReadProducerStateResponse,
  ManageBucketRequest,
  ManageBucketResponse,
  RestoreFromBucketRequest,
  RestoreFromBucketResponse,
} from './messages/remote-logs.ts'
import { RenewLeaderEpochsRequest, RenewLeaderEpochsResponse } from './messages/renew-leader-epochs.ts'
import { ResignReplicasRequest, ResignReplicasResponse } from './messages/resign-replicas.ts'
import { UnregisterBrokerRequest, UnregisterBrokerResponse } from './messages/unregister-broker.ts'
import {
  ConsumerGroupDescribeRequest,
  ConsumerGroupDescribeResponse,
} from './messages/consumer-group-describe.ts'
import {
  ConsumerGroupHeartbeatRequest,
  ConsumerGroupHeartbeatResponse,
} from './messages/consumer-group-heartbeat.ts'
import { DeleteGroupsRequest, DeleteGroupsResponse } from './messages/delete-groups.ts'
import { DescribeGroupsRequest, DescribeGroupsResponse } from './messages/describe-groups.ts'
import { FindCoordinatorRequest, FindCoordinatorResponse } from './messages/find-coordinator.ts'
import { HeartbeatRequest, HeartbeatResponse } from './messages/heartbeat.ts'
import { JoinGroupRequest, JoinGroupResponse } from './messages/join-group.ts'
import {
  ChangeKeysRequest,
  ChangeKeysResponse,
  GetKeyRequest,
  GetKeyResponse,
  ListKeysRequest,
  ListKeysResponse,
  RaiseRevisionRequest,
  RaiseRevisionResponse,
  WatchKeysRequest,
  WatchKeysResponse,
} from './messages/keys.ts'
import {
  DescribeLockRequest,
  DescribeLockResponse,
  ListLeasesRequest,
  ListLeasesResponse,
  RenewLeasesRequest,
  RenewLeasesResponse,
  RevokeLeaseRequest,
  RevokeLeaseResponse,
} from './messages/leases.ts'
import { LeaveGroupRequest, LeaveGroupResponse } from './messages/leave-group.ts'
import { ListGroupsRequest, ListGroupsResponse } from './messages/list-groups.ts'
import { OffsetCommitRequest, OffsetCommitResponse } from './messages/offset-commit.ts'
import { OffsetDeleteRequest, OffsetDeleteResponse } from './messages/offset-delete.ts'
import { OffsetFetchRequest, OffsetFetchResponse } from './messages/offset-fetch.ts'
import { SyncGroupRequest, SyncGroupResponse } from './messages/sync-group.ts'
import { UpdateFeaturesRequest, UpdateFeaturesResponse } from './messages/update-features.ts'
import {
  OpenShareStateRequest,
  OpenShareStateResponse,
  FindDelayedRequest,
  FindDelayedResponse,
  FindReadyRequest,
  FindReadyResponse,
  TakePermitsRequest,
  TakePermitsResponse,
  WriteShareStateRequest,
  WriteShareStateResponse,
} from './messages/share-state.ts'
import { ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse } from './messages/share-group-heartbeat.ts'
import { ShareGroupDescribeRequest, ShareGroupDescribeResponse } from './messages/share-group-describe.ts'
import { ShareFetchRequest, ShareFetchResponse } from './messages/share-fetch.ts'
import { ShareAcknowledgeRequest, ShareAcknowledgeResponse } from './messages/share-acknowledge.ts'
import {
  DescribeShareGroupOffsetsRequest,
  DescribeShareGroupOffsetsResponse,
} from './messages/describe-share-group-offsets.ts'
import {
  AlterShareGroupOffsetsRequest,
  AlterShareGroupOffsetsResponse,
} from './messages/alter-share-group-offsets.ts'
import {
  DeleteShareGroupOffsetsRequest,
  DeleteShareGroupOffsetsResponse,
} from './messages/delete-share-group-offsets.ts'
import { assert } from '../base/assert.ts'
import type { Infer, InferInput, Message } from './schema/fields.ts'
import { hasVersion, parseVersions, type VersionRange } from './schema/versions.ts'
import {
  ManageMirrorsRequest,
  ManageMirrorsResponse,
  MirrorBatchesRequest,
  MirrorBatchesResponse,
} from './messages/mirrors.ts'
import { DescribeRetentionRequest, DescribeRetentionResponse } from './messages/describe-retention.ts'
import {
  AwaitJobsRequest,
  AwaitJobsResponse,
  CancelJobRequest,
  CancelJobResponse,
  ChangeJobsRequest,
  ChangeJobsResponse,
  FindJobsRequest,
  FindJobsResponse,
  FindOutcomeRequest,
  FindOutcomeResponse,
  ListJobsRequest,
  ListJobsResponse,
} from './messages/queue-jobs.ts'

/** Who may send a request: `client` means any connection, and `peer` only the other brokers of the cluster. */
export type Audience = 'client' | 'peer'

/** One API: a request and the response to it. */
export interface Api<
  Name extends string = string,
  Key extends number = number,
  Request extends Message = Message,
  Response extends Message = Message,
  For extends Audience = Audience,
> {
  /** Kafka's name, without `Request`. */
  readonly name: Name
  /** Number on the wire, an int16. */
  readonly key: Key
  readonly request: Request
  readonly response: Response
  readonly audience: For
  /** Versions that are served. */
  readonly versions: VersionRange
  /** The versions that ApiVersions announces. Invariant: they include `versions`, except for a peer-only API, where they are empty. */
  readonly advertised: VersionRange
}

const table = {
  Produce: api('Produce', 0, ProduceRequest, ProduceResponse, 0),
  Fetch: api('Fetch', 1, FetchRequest, FetchResponse),
  ListOffsets: api('ListOffsets', 2, ListOffsetsRequest, ListOffsetsResponse),
  Metadata: api('Metadata', 3, MetadataRequest, MetadataResponse),
  OffsetCommit: api('OffsetCommit', 8, OffsetCommitRequest, OffsetCommitResponse),
  OffsetFetch: api('OffsetFetch', 9, OffsetFetchRequest, OffsetFetchResponse),
  FindCoordinator: api('FindCoordinator', 10, FindCoordinatorRequest, FindCoordinatorResponse),
  JoinGroup: api('JoinGroup', 11, JoinGroupRequest, JoinGroupResponse),
  Heartbeat: api('Heartbeat', 12, HeartbeatRequest, HeartbeatResponse),
  LeaveGroup: api('LeaveGroup', 13, LeaveGroupRequest, LeaveGroupResponse),
  SyncGroup: api('SyncGroup', 14, SyncGroupRequest, SyncGroupResponse),
  DescribeGroups: api('DescribeGroups', 15, DescribeGroupsRequest, DescribeGroupsResponse),
  ListGroups: api('ListGroups', 16, ListGroupsRequest, ListGroupsResponse),
  SaslHandshake: api('SaslHandshake', 17, SaslHandshakeRequest, SaslHandshakeResponse),
  ApiVersions: api('ApiVersions', 18, ApiVersionsRequest, ApiVersionsResponse),
  CreateTopics: api('CreateTopics', 19, CreateTopicsRequest, CreateTopicsResponse),
  DeleteTopics: api('DeleteTopics', 20, DeleteTopicsRequest, DeleteTopicsResponse),
  DeleteRecords: api('DeleteRecords', 21, DeleteRecordsRequest, DeleteRecordsResponse),
  InitProducerId: api('InitProducerId', 22, InitProducerIdRequest, InitProducerIdResponse),
  OffsetForLeaderEpoch: api(
    'OffsetForLeaderEpoch',
    23,
    OffsetForLeaderEpochRequest,
    OffsetForLeaderEpochResponse,
  ),
  AddPartitionsToTxn: api('AddPartitionsToTxn', 24, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse),
  AddOffsetsToTxn: api('AddOffsetsToTxn', 25, AddOffsetsToTxnRequest, AddOffsetsToTxnResponse),
  EndTxn: api('EndTxn', 26, EndTxnRequest, EndTxnResponse),
  WriteTxnMarkers: api('WriteTxnMarkers', 27, WriteTxnMarkersRequest, WriteTxnMarkersResponse),
  TxnOffsetCommit: api('TxnOffsetCommit', 28, TxnOffsetCommitRequest, TxnOffsetCommitResponse),
  DescribeAcls: api('DescribeAcls', 29, DescribeAclsRequest, DescribeAclsResponse),
  CreateAcls: api('CreateAcls', 30, CreateAclsRequest, CreateAclsResponse),
  DeleteAcls: api('DeleteAcls', 31, DeleteAclsRequest, DeleteAclsResponse),
  DescribeConfigs: api('DescribeConfigs', 32, DescribeConfigsRequest, DescribeConfigsResponse),
  AlterConfigs: api('AlterConfigs', 33, AlterConfigsRequest, AlterConfigsResponse),
  DescribeLogDirs: api('DescribeLogDirs', 35, DescribeLogDirsRequest, DescribeLogDirsResponse),
  SaslAuthenticate: api('SaslAuthenticate', 36, SaslAuthenticateRequest, SaslAuthenticateResponse),
  CreatePartitions: api('CreatePartitions', 37, CreatePartitionsRequest, CreatePartitionsResponse),
  DeleteGroups: api('DeleteGroups', 42, DeleteGroupsRequest, DeleteGroupsResponse),
  ElectLeaders: api('ElectLeaders', 43, ElectLeadersRequest, ElectLeadersResponse),
  IncrementalAlterConfigs: api(
    'IncrementalAlterConfigs',
    44,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
  ),
  AlterPartitionReassignments: api(
    'AlterPartitionReassignments',
    45,
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
  ),
  ListPartitionReassignments: api(
    'ListPartitionReassignments',
    46,
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse,
  ),
  OffsetDelete: api('OffsetDelete', 47, OffsetDeleteRequest, OffsetDeleteResponse),
  DescribeClientQuotas: api(
    'DescribeClientQuotas',
    48,
    DescribeClientQuotasRequest,
    DescribeClientQuotasResponse,
  ),
  AlterClientQuotas: api('AlterClientQuotas', 49, AlterClientQuotasRequest, AlterClientQuotasResponse),
  DescribeUserScramCredentials: api(
    'DescribeUserScramCredentials',
    50,
    DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
  ),
  AlterUserScramCredentials: api(
    'AlterUserScramCredentials',
    51,
    AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse,
  ),
  DescribeQuorum: api('DescribeQuorum', 55, DescribeQuorumRequest, DescribeQuorumResponse),
  AlterPartition: peerApi('AlterPartition', 56, AlterPartitionRequest, AlterPartitionResponse),
  UpdateFeatures: api('UpdateFeatures', 57, UpdateFeaturesRequest, UpdateFeaturesResponse),
  DescribeCluster: api('DescribeCluster', 60, DescribeClusterRequest, DescribeClusterResponse),
  DescribeProducers: api('DescribeProducers', 61, DescribeProducersRequest, DescribeProducersResponse),
  BrokerRegistration: peerApi(
    'BrokerRegistration',
    62,
    BrokerRegistrationRequest,
    BrokerRegistrationResponse,
  ),
  BrokerHeartbeat: peerApi('BrokerHeartbeat', 63, BrokerHeartbeatRequest, BrokerHeartbeatResponse),
  UnregisterBroker: api('UnregisterBroker', 64, UnregisterBrokerRequest, UnregisterBrokerResponse),
  DescribeTransactions: api(
    'DescribeTransactions',
    65,
    DescribeTransactionsRequest,
    DescribeTransactionsResponse,
  ),
  ListTransactions: api('ListTransactions', 66, ListTransactionsRequest, ListTransactionsResponse),
  AllocateProducerIds: peerApi(
    'AllocateProducerIds',
    67,
    AllocateProducerIdsRequest,
    AllocateProducerIdsResponse,
  ),
  ConsumerGroupHeartbeat: api(
    'ConsumerGroupHeartbeat',
    68,
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
  ),
  ConsumerGroupDescribe: api(
    'ConsumerGroupDescribe',
    69,
    ConsumerGroupDescribeRequest,
    ConsumerGroupDescribeResponse,
  ),
  ListConfigResources: api(
    'ListConfigResources',
    74,
    ListConfigResourcesRequest,
    ListConfigResourcesResponse,
  ),
  DescribeTopicPartitions: api(
    'DescribeTopicPartitions',
    75,
    DescribeTopicPartitionsRequest,
    DescribeTopicPartitionsResponse,
  ),
  ShareGroupHeartbeat: api(
    'ShareGroupHeartbeat',
    76,
    ShareGroupHeartbeatRequest,
    ShareGroupHeartbeatResponse,
  ),
  ShareGroupDescribe: api('ShareGroupDescribe', 77, ShareGroupDescribeRequest, ShareGroupDescribeResponse),
  ShareFetch: api('ShareFetch', 78, ShareFetchRequest, ShareFetchResponse),
  ShareAcknowledge: api('ShareAcknowledge', 79, ShareAcknowledgeRequest, ShareAcknowledgeResponse),
  AddRaftVoter: api('AddRaftVoter', 80, AddRaftVoterRequest, AddRaftVoterResponse),
  RemoveRaftVoter: api('RemoveRaftVoter', 81, RemoveRaftVoterRequest, RemoveRaftVoterResponse),
  DescribeShareGroupOffsets: api(
    'DescribeShareGroupOffsets',
    90,
    DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsResponse,
  ),
  AlterShareGroupOffsets: api(
    'AlterShareGroupOffsets',
    91,
    AlterShareGroupOffsetsRequest,
    AlterShareGroupOffsetsResponse,
  ),
  DeleteShareGroupOffsets: api(
    'DeleteShareGroupOffsets',
    92,
    DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsResponse,
  ),
  // API keys from 1000 on are Millrace's own. Kafka assigns its keys consecutively, far below that.
  RenewLeaderEpochs: peerApi('RenewLeaderEpochs', 1000, RenewLeaderEpochsRequest, RenewLeaderEpochsResponse),
  DrainBroker: api('DrainBroker', 1001, DrainBrokerRequest, DrainBrokerResponse),
  Forward: peerApi('Forward', 1002, ForwardRequest, ForwardResponse),
  ResignReplicas: peerApi('ResignReplicas', 1003, ResignReplicasRequest, ResignReplicasResponse),
  ReadReplica: peerApi('ReadReplica', 1006, ReadReplicaRequest, ReadReplicaResponse),
  OpenShareState: peerApi('OpenShareState', 1004, OpenShareStateRequest, OpenShareStateResponse),
  WriteShareState: peerApi('WriteShareState', 1005, WriteShareStateRequest, WriteShareStateResponse),

  // Kafka's APIs that a broker decodes but always responds to with an error.
  AlterReplicaLogDirs: api(
    'AlterReplicaLogDirs',
    34,
    AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
  ),
  CreateDelegationToken: api(
    'CreateDelegationToken',
    38,
    CreateDelegationTokenRequest,
    CreateDelegationTokenResponse,
  ),
  RenewDelegationToken: api(
    'RenewDelegationToken',
    39,
    RenewDelegationTokenRequest,
    RenewDelegationTokenResponse,
  ),
  ExpireDelegationToken: api(
    'ExpireDelegationToken',
    40,
    ExpireDelegationTokenRequest,
    ExpireDelegationTokenResponse,
  ),
  DescribeDelegationToken: api(
    'DescribeDelegationToken',
    41,
    DescribeDelegationTokenRequest,
    DescribeDelegationTokenResponse,
  ),

  // Keys and leases: 1010 to 1019.
  GetKey: api('GetKey', 1010, GetKeyRequest, GetKeyResponse),
  ListKeys: api('ListKeys', 1011, ListKeysRequest, ListKeysResponse),
  ChangeKeys: api('ChangeKeys', 1012, ChangeKeysRequest, ChangeKeysResponse),
  WatchKeys: api('WatchKeys', 1013, WatchKeysRequest, WatchKeysResponse),
  RenewLeases: api('RenewLeases', 1014, RenewLeasesRequest, RenewLeasesResponse),
  RevokeLease: api('RevokeLease', 1015, RevokeLeaseRequest, RevokeLeaseResponse),
  ListLeases: api('ListLeases', 1016, ListLeasesRequest, ListLeasesResponse),
  RaiseRevision: api('RaiseRevision', 1017, RaiseRevisionRequest, RaiseRevisionResponse),
  DescribeLock: peerApi('DescribeLock', 1018, DescribeLockRequest, DescribeLockResponse),

  // Schema registry: 1020 to 1029.
  SchemaRegistry: api('SchemaRegistry', 1020, SchemaRegistryRequest, SchemaRegistryResponse),
  ForwardSchemaRequest: peerApi(
    'ForwardSchemaRequest',
    1021,
    ForwardSchemaRequestRequest,
    ForwardSchemaRequestResponse,
  ),

  // Tiered storage and restore: 1030 to 1039.
  CommitRemoteLog: peerApi('CommitRemoteLog', 1035, CommitRemoteLogRequest, CommitRemoteLogResponse),
  PollUploads: peerApi('PollUploads', 1036, PollUploadsRequest, PollUploadsResponse),
  ReadProducerState: peerApi('ReadProducerState', 1037, ReadProducerStateRequest, ReadProducerStateResponse),
  CreateRestorePoint: api('CreateRestorePoint', 1038, CreateRestorePointRequest, CreateRestorePointResponse),
  RestoreFromBucket: api('RestoreFromBucket', 1039, RestoreFromBucketRequest, RestoreFromBucketResponse),
  HoldCommits: peerApi('HoldCommits', 1030, HoldCommitsRequest, HoldCommitsResponse),
  MarkPartitions: peerApi('MarkPartitions', 1031, MarkPartitionsRequest, MarkPartitionsResponse),
  TakeCut: api('TakeCut', 1032, TakeCutRequest, TakeCutResponse),
  RestoreBatches: api('RestoreBatches', 1033, RestoreBatchesRequest, RestoreBatchesResponse),
  ExportCredentials: api('ExportCredentials', 1034, ExportCredentialsRequest, ExportCredentialsResponse),

  // Queues: 1070 to 1089.
  AlterQueue: api('AlterQueue', 1080, AlterQueueRequest, AlterQueueResponse),
  CommitQueue: peerApi('CommitQueue', 1081, CommitQueueRequest, CommitQueueResponse),
  ListJobs: api('ListJobs', 1070, ListJobsRequest, ListJobsResponse),
  CancelJob: api('CancelJob', 1071, CancelJobRequest, CancelJobResponse),
  ChangeJobs: api('ChangeJobs', 1072, ChangeJobsRequest, ChangeJobsResponse),
  TakePermits: peerApi('TakePermits', 1073, TakePermitsRequest, TakePermitsResponse),
  FindJobs: api('FindJobs', 1074, FindJobsRequest, FindJobsResponse),
  FindOutcome: api('FindOutcome', 1075, FindOutcomeRequest, FindOutcomeResponse),
  FindDelayed: peerApi('FindDelayed', 1076, FindDelayedRequest, FindDelayedResponse),
  AwaitJobs: api('AwaitJobs', 1077, AwaitJobsRequest, AwaitJobsResponse),
  FindReady: peerApi('FindReady', 1078, FindReadyRequest, FindReadyResponse),

  // Cluster management: 1040 to 1049.
  BalanceCluster: api('BalanceCluster', 1040, BalanceClusterRequest, BalanceClusterResponse),
  DescribePermissions: api(
    'DescribePermissions',
    1045,
    DescribePermissionsRequest,
    DescribePermissionsResponse,
  ),
  ManageBucket: api('ManageBucket', 1049, ManageBucketRequest, ManageBucketResponse),
  // Mirrors: 1100 to 1109.
  ManageMirrors: api('ManageMirrors', 1100, ManageMirrorsRequest, ManageMirrorsResponse),
  MirrorBatches: api('MirrorBatches', 1101, MirrorBatchesRequest, MirrorBatchesResponse),
  // Retention: 1120 to 1129.
  DescribeRetention: peerApi('DescribeRetention', 1120, DescribeRetentionRequest, DescribeRetentionResponse),
} as const

/** The name keeps the generated reference from spelling out every message. */
type Apis = typeof table

/** Every API, by name. */
export const apis: Apis = table

export type ApiName = keyof Apis
/** The names of the APIs that a client may use. */
export type ClientApiName = { [N in ApiName]: Apis[N]['audience'] extends 'client' ? N : never }[ApiName]
export type ApiKey = Apis[ApiName]['key']
type NameByKey = { [N in ApiName as Apis[N]['key']]: N }
/** The API that a name or a number stands for. */
type ApiOf<A extends ApiName | ApiKey> = A extends ApiName
  ? Apis[A]
  : A extends ApiKey
    ? Apis[NameByKey[A]]
    : never

/** The decoded request type of an API, given its name or key. */
export type RequestOf<A extends ApiName | ApiKey> = Infer<ApiOf<A>['request']>
/** The type that the encoder accepts for a request of an API, given its name or key. */
export type RequestInputOf<A extends ApiName | ApiKey> = InferInput<ApiOf<A>['request']>
export type ResponseOf<A extends ApiName | ApiKey> = Infer<ApiOf<A>['response']>
export type ResponseInputOf<A extends ApiName | ApiKey> = InferInput<ApiOf<A>['response']>

/** Every API, by ascending number. */
export const apiList: readonly Apis[ApiName][] = Object.values(apis).sort((a, b) => a.key - b.key)

/** Every API that a client may use, by ascending number. */
export const clientApiList: readonly Apis[ClientApiName][] = apiList.filter(
  (entry): entry is Apis[ClientApiName] => entry.audience === 'client',
)

const byKey: (Apis[ApiName] | null)[] = []
for (const entry of apiList) {
  while (byKey.length < entry.key) byKey.push(null)
  assert(byKey.length === entry.key, `Duplicate API key: ${entry.key}`)
  byKey.push(entry)
}

/** The API with the given key, or null if there is none. */
export function findApi(key: number): Apis[ApiName] | null {
  return key >= 0 && key < byKey.length ? byKey[key]! : null
}

/** Whether this version of this API is decoded and served for the given audience. */
export function isServed(key: number, version: number, audience: Audience = 'client'): boolean {
  const entry = findApi(key)
  if (entry === null || (entry.audience === 'peer' && audience === 'client')) return false
  return hasVersion(entry.versions, version)
}

function api<N extends string, K extends number, Q extends Message, R extends Message>(
  name: N,
  key: K,
  request: Q,
  response: R,
  advertisedFirst: number = request.versions.first,
): Api<N, K, Q, R, 'client'> {
  const advertised = { first: advertisedFirst, last: request.versions.last }
  return declared(name, key, request, response, 'client', advertised)
}

function peerApi<N extends string, K extends number, Q extends Message, R extends Message>(
  name: N,
  key: K,
  request: Q,
  response: R,
): Api<N, K, Q, R, 'peer'> {
  return declared(name, key, request, response, 'peer', parseVersions('none'))
}

/**
 * Builds an API entry. All entries come from this one object literal, so that V8 gives them the same shape: every message reads
 * these fields.
 */
function declared<
  N extends string,
  K extends number,
  Q extends Message,
  R extends Message,
  A extends Audience,
>(name: N, key: K, request: Q, response: R, audience: A, advertised: VersionRange) {
  const { versions } = request
  assert(
    response.versions.first === versions.first && response.versions.last === versions.last,
    `Request and response of ${name} differ in versions`,
  )
  return { name, key, request, response, versions, audience, advertised }
}
