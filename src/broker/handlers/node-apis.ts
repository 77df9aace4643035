/** The client APIs that belong to no service. */
import { createAclsApi, deleteAclsApi, describeAclsApi } from './cluster/acls.ts'
import { apiVersionsApi } from './cluster/api-versions.ts'
import { authenticationApis } from './cluster/authentication-apis.ts'
import { controllerApis } from './cluster/controller-apis.ts'
import { declinedApis } from './cluster/declined-apis.ts'
import { describePermissionsApi } from './cluster/describe-permissions.ts'
import { describeClientQuotasApi } from './cluster/describe-client-quotas.ts'
import { describeClusterApi } from './cluster/describe-cluster.ts'
import { describeConfigsApi } from './cluster/describe-configs.ts'
import { describeLogDirsApi } from './cluster/describe-log-dirs.ts'
import { describeQuorumApi } from './cluster/describe-quorum.ts'
import { incrementalAlterConfigsApi } from './cluster/incremental-alter-configs.ts'
import { listConfigResourcesApi } from './cluster/list-config-resources.ts'
import { deleteRecordsApi } from './records/delete-records.ts'
import { fetchApi } from './records/fetch.ts'
import { listOffsetsApi } from './records/list-offsets.ts'
import { offsetForLeaderEpochApi } from './records/offset-for-leader-epoch.ts'
import { produceApi } from './records/produce.ts'
import { topicApis } from './topics/topic-apis.ts'
import { findCoordinatorApi } from './cluster/find-coordinator.ts'

export const nodeApis = {
  Produce: produceApi,
  Fetch: fetchApi,
  ListOffsets: listOffsetsApi,
  DeleteRecords: deleteRecordsApi,
  OffsetForLeaderEpoch: offsetForLeaderEpochApi,
  ...topicApis,
  ...authenticationApis,
  ...controllerApis,
  ...declinedApis,
  ApiVersions: apiVersionsApi,
  DescribeCluster: describeClusterApi,
  DescribeQuorum: describeQuorumApi,
  FindCoordinator: findCoordinatorApi,
  DescribeLogDirs: describeLogDirsApi,
  DescribeConfigs: describeConfigsApi,
  IncrementalAlterConfigs: incrementalAlterConfigsApi,
  ListConfigResources: listConfigResourcesApi,
  DescribePermissions: describePermissionsApi,
  DescribeAcls: describeAclsApi,
  CreateAcls: createAclsApi,
  DeleteAcls: deleteAclsApi,
  DescribeClientQuotas: describeClientQuotasApi,
}
