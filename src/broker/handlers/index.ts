/**
 * The declaration of every client API. An API of `protocol/apis.ts` that is missing here does not compile.
 */
import type { ClientApiName } from '../../protocol/apis.ts'
import { errorCode } from '../../protocol/errors.ts'
import type { Rule } from '../authorization/rule.ts'
import { rules } from '../authorization/rules.ts'
import { changeAcls, handleDescribeAcls } from './acls.ts'
import { anyBroker } from './api-declaration.ts'
import type { ApiDeclaration } from './api-declaration.ts'
import { handleApiVersions } from './api-versions.ts'
import { authenticationApis } from './authentication-apis.ts'
import { askController, askControllerToGrow } from './controller-requests.ts'
import { deleteRecordsApi } from './delete-records.ts'
import { handleDescribeClientQuotas } from './describe-client-quotas.ts'
import { handleDescribeCluster } from './describe-cluster.ts'
import { handleDescribeConfigs } from './describe-configs.ts'
import { describeLogDirsApi } from './describe-log-dirs.ts'
import { handleDescribeQuorum } from './describe-quorum.ts'
import { handleDescribeTopicPartitions } from './describe-topic-partitions.ts'
import { fetchApi } from './fetch.ts'
import { handleFindCoordinator } from './find-coordinator.ts'
import { coordinatorApis } from './coordinator-apis.ts'
import { incrementalAlterConfigsApi } from './incremental-alter-configs.ts'
import { handleListConfigResources } from './list-config-resources.ts'
import { listOffsetsApi } from './list-offsets.ts'
import { handleMetadata } from './metadata.ts'
import { offsetForLeaderEpochApi } from './offset-for-leader-epoch.ts'
import { produceApi } from './produce.ts'
import { toConfiguredBroker } from './routes.ts'
import { shareApis } from './share-apis.ts'
import { transactionApis } from './transaction-apis.ts'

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
