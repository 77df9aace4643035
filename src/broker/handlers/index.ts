/**
 * The declaration of every client API. An API of `protocol/apis.ts` that is missing here does not compile.
 */
import type { ClientApiName } from '../../protocol/apis.ts'
import { errorCode } from '../../protocol/errors.ts'
import type { Rule } from './rule.ts'
import { rules } from './rules.ts'
import { changeAcls, handleDescribeAcls } from './cluster/acls.ts'
import { anyBroker } from './api-declaration.ts'
import type { ApiDeclaration } from './api-declaration.ts'
import { handleApiVersions } from './cluster/api-versions.ts'
import { authenticationApis } from './cluster/authentication-apis.ts'
import { askController, askControllerToGrow } from './controller-requests.ts'
import { deleteRecordsApi } from './records/delete-records.ts'
import { handleDescribeClientQuotas } from './cluster/describe-client-quotas.ts'
import { handleDescribeCluster } from './cluster/describe-cluster.ts'
import { handleDescribeConfigs } from './cluster/describe-configs.ts'
import { describeLogDirsApi } from './cluster/describe-log-dirs.ts'
import { handleDescribeQuorum } from './cluster/describe-quorum.ts'
import { handleDescribeTopicPartitions } from './topics/describe-topic-partitions.ts'
import { fetchApi } from './records/fetch.ts'
import { handleFindCoordinator } from './groups/find-coordinator.ts'
import { coordinatorApis } from './groups/coordinator-apis.ts'
import { incrementalAlterConfigsApi } from './cluster/incremental-alter-configs.ts'
import { handleListConfigResources } from './cluster/list-config-resources.ts'
import { listOffsetsApi } from './records/list-offsets.ts'
import { handleMetadata } from './topics/metadata.ts'
import { offsetForLeaderEpochApi } from './records/offset-for-leader-epoch.ts'
import { produceApi } from './records/produce.ts'
import { toConfiguredBroker } from './routes.ts'
import { shareApis } from './share/share-apis.ts'
import { transactionApis } from './transactions/transaction-apis.ts'

const declarations: { readonly [K in ClientApiName]: ApiDeclaration<K> } = {
  Produce: produceApi,
  Fetch: fetchApi,
  ListOffsets: listOffsetsApi,
  Metadata: anyBroker(handleMetadata),
  ...coordinatorApis,
  ...shareApis,
  FindCoordinator: anyBroker(handleFindCoordinator),
  ApiVersions: anyBroker(handleApiVersions),
  ...authenticationApis,
  CreateTopics: anyBroker(askControllerToGrow('CreateTopics')),
  DeleteTopics: anyBroker(askController('DeleteTopics')),
  DeleteRecords: deleteRecordsApi,
  ...transactionApis,
  OffsetForLeaderEpoch: offsetForLeaderEpochApi,
  DescribeConfigs: {
    handle: handleDescribeConfigs,
    pipelining: 'none',
    forwarding: {
      route: (ports, { resources }) => toConfiguredBroker(ports, resources),
      errorResponse: ({ resources }) => ({
        results: resources.map(({ resourceType, resourceName }) => ({
          errorCode: errorCode('REQUEST_TIMED_OUT'),
          errorMessage: 'Cannot describe configs: the broker that owns them did not respond',
          resourceType,
          resourceName,
          configs: [],
        })),
      }),
      maxWaitMs: () => 0,
      isLongPoll: false,
      fanOut: null,
    },
  },
  AlterConfigs: anyBroker(askControllerToGrow('AlterConfigs')),
  DescribeLogDirs: describeLogDirsApi,
  CreatePartitions: anyBroker(askControllerToGrow('CreatePartitions')),
  IncrementalAlterConfigs: incrementalAlterConfigsApi,
  DescribeAcls: anyBroker(handleDescribeAcls),
  CreateAcls: anyBroker(changeAcls('CreateAcls')),
  DeleteAcls: anyBroker(changeAcls('DeleteAcls')),
  DescribeClientQuotas: anyBroker(handleDescribeClientQuotas),
  AlterClientQuotas: anyBroker(askController('AlterClientQuotas')),
  DescribeCluster: anyBroker(handleDescribeCluster),
  ListConfigResources: anyBroker(handleListConfigResources),
  DescribeTopicPartitions: anyBroker(handleDescribeTopicPartitions),
  ElectLeaders: anyBroker(askController('ElectLeaders')),
  AlterPartitionReassignments: anyBroker(askController('AlterPartitionReassignments')),
  ListPartitionReassignments: anyBroker(askController('ListPartitionReassignments')),
  DescribeQuorum: anyBroker(handleDescribeQuorum),
  RemoveRaftVoter: anyBroker(askController('RemoveRaftVoter')),
  UpdateFeatures: anyBroker(askController('UpdateFeatures')),
  UnregisterBroker: anyBroker(askController('UnregisterBroker')),
  AddRaftVoter: anyBroker(askController('AddRaftVoter')),
  DrainBroker: anyBroker(askController('DrainBroker')),
}

export interface ServedApi extends ApiDeclaration<ClientApiName> {
  readonly authorize: Rule<ClientApiName>
}

// The compiler cannot pair a name with its messages through a union.
const served = Object.fromEntries(
  (Object.keys(declarations) as ClientApiName[]).map((name) => [
    name,
    { ...declarations[name], authorize: rules[name] },
  ]),
) as unknown as Readonly<Record<ClientApiName, ServedApi>>

/** The declaration of an API, with its authorization rule. */
export function declarationOf(name: ClientApiName): ServedApi {
  return served[name]
}
