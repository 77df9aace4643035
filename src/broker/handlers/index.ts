/** The declaration of every client API. An API of `protocol/apis.ts` that is missing here does not compile. */
import type { ClientApiName } from '../../protocol/apis.ts'
import type { ApiDeclaration, ApiDeclarations } from './api-declaration.ts'
import { restoreBatchesApi } from './backup/restore-batches.ts'
import { takeCutApi } from './backup/take-cut.ts'
import { changeAclsApi, describeAclsApi } from './cluster/acls.ts'
import { apiVersionsApi } from './cluster/api-versions.ts'
import { authenticationApis } from './cluster/authentication-apis.ts'
import { controllerApis } from './cluster/controller-apis.ts'
import { describePermissionsApi } from './cluster/describe-permissions.ts'
import { describeClientQuotasApi } from './cluster/describe-client-quotas.ts'
import { describeClusterApi } from './cluster/describe-cluster.ts'
import { describeConfigsApi } from './cluster/describe-configs.ts'
import { describeLogDirsApi } from './cluster/describe-log-dirs.ts'
import { describeQuorumApi } from './cluster/describe-quorum.ts'
import { incrementalAlterConfigsApi } from './cluster/incremental-alter-configs.ts'
import { listConfigResourcesApi } from './cluster/list-config-resources.ts'
import { schemaRegistryApi } from './cluster/schema-registry.ts'
import { coordinatorApis } from './groups/coordinator-apis.ts'
import { keyApis } from './keys/key-apis.ts'
import { deleteRecordsApi } from './records/delete-records.ts'
import { fetchApi } from './records/fetch.ts'
import { listOffsetsApi } from './records/list-offsets.ts'
import { offsetForLeaderEpochApi } from './records/offset-for-leader-epoch.ts'
import { produceApi } from './records/produce.ts'
import { shareApis } from './share/share-apis.ts'
import { topicApis } from './topics/topic-apis.ts'
import { transactionApis } from './transactions/transaction-apis.ts'

const declarations: ApiDeclarations<ClientApiName> = {
  Produce: produceApi,
  Fetch: fetchApi,
  ListOffsets: listOffsetsApi,
  DeleteRecords: deleteRecordsApi,
  OffsetForLeaderEpoch: offsetForLeaderEpochApi,
  TakeCut: takeCutApi,
  RestoreBatches: restoreBatchesApi,
  ...topicApis,
  ...coordinatorApis,
  ...shareApis,
  ...transactionApis,
  ...keyApis,
  ...authenticationApis,
  ...controllerApis,
  ApiVersions: apiVersionsApi,
  DescribeCluster: describeClusterApi,
  DescribeQuorum: describeQuorumApi,
  SchemaRegistry: schemaRegistryApi,
  DescribeLogDirs: describeLogDirsApi,
  DescribeConfigs: describeConfigsApi,
  IncrementalAlterConfigs: incrementalAlterConfigsApi,
  ListConfigResources: listConfigResourcesApi,
  DescribePermissions: describePermissionsApi,
  DescribeAcls: describeAclsApi,
  CreateAcls: changeAclsApi('CreateAcls'),
  DeleteAcls: changeAclsApi('DeleteAcls'),
  DescribeClientQuotas: describeClientQuotasApi,
}

export function declarationOf<K extends ClientApiName>(name: K): ApiDeclaration<K> {
  return declarations[name]
}
