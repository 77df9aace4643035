/** DescribePermissions (API key 1045). It reveals only the caller's own rights, and not whether a resource exists. */
import { CLUSTER_NAME, nameOfCode, ResourceType } from '../../../security/acl.ts'
import { EVERY_OPERATION } from '../../../security/permissions.ts'
import { anyBroker, READ_ONLY } from '../api-declaration.ts'
import { BY_REQUEST } from '../api-limits.ts'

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
  {
    limits: BY_REQUEST,
    retryError: 'REQUEST_TIMED_OUT',
    ...READ_ONLY,
  },
)
