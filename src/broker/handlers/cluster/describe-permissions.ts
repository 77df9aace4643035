/** DescribePermissions (API key 1045). It reveals only the caller's own rights, and not whether a resource exists. */
import { CLUSTER_NAME, nameOfCode, ResourceType } from '../../../security/acl.ts'
import { EVERY_OPERATION } from '../../../security/permissions.ts'
import { anyBroker } from '../api-declaration.ts'

export const describePermissionsApi = anyBroker<'DescribePermissions'>(
  ({ access }, { resources }) => {
    let onSomeTopic: number | undefined
    return {
      throttleTimeMs: 0,
      errorCode: 0,
      authorizedOperations: resources.map(({ resourceType, resourceName }) => {
        const type = nameOfCode(ResourceType, resourceType)
        if (type === undefined) return 0
        if (type === 'TOPIC' && resourceName === '') return (onSomeTopic ??= access.operationsOnSomeTopic())
        return access.operations(type, type === 'CLUSTER' ? CLUSTER_NAME : resourceName)
      }),
    }
  },
  (_services, { resources }) => ({
    throttleTimeMs: 0,
    errorCode: 0,
    authorizedOperations: resources.map(({ resourceType }) =>
      nameOfCode(ResourceType, resourceType) === undefined ? 0 : EVERY_OPERATION,
    ),
  }),
)
