/** DescribeAcls (API key 29), from this broker's metadata; CreateAcls (30) and DeleteAcls (31), through the controller. */
import { outcomeOf, SUCCESS } from '../../../controller/operation.ts'
import type { RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import {
  findFilterProblem,
  matchesFilter,
  nameOfCode,
  Operation,
  PatternType,
  Permission,
  ResourceType,
  type Acl,
} from '../../../security/acl.ts'
import type { BrokerServices } from '../../services.ts'
import { askController } from '../controller-requests.ts'
import { anyBroker, READ_ONLY, type ApiDeclaration, type ApiTraits } from '../api-declaration.ts'
import { CLUSTER_DENIED } from '../rule.ts'
import { onCluster, onController } from './cluster-rules.ts'
import { BY_REQUEST, BY_STATE } from '../api-limits.ts'
import type { Change } from '../change-audit.ts'

const DISABLED = 'No authorizer is configured on the broker. Set authorizer.class.name'

export const describeAclsApi = anyBroker<'DescribeAcls'>(
  onCluster('DESCRIBE', () => ({ ...CLUSTER_DENIED, resources: [] })),
  handleDescribeAcls,
  {
    limits: BY_STATE,
    retryError: 'REQUEST_TIMED_OUT',
    ...READ_ONLY,
  },
)

export const createAclsApi = changeAclsApi('CreateAcls', {
  limits: BY_REQUEST,
  retryError: 'REQUEST_TIMED_OUT',
  isReadOnly: false,
  audit: ({ creations }, { results }) =>
    creations.map((acl, index) =>
      aclChange({ ...acl, patternType: acl.resourcePatternType }, results[index]?.errorCode),
    ),
})

export const deleteAclsApi = changeAclsApi('DeleteAcls', {
  limits: BY_STATE,
  retryError: 'REQUEST_TIMED_OUT',
  isReadOnly: false,
  audit: (_, { filterResults }) =>
    filterResults.flatMap(({ matchingAcls, errorCode }) =>
      errorCode === 0
        ? matchingAcls.map((acl) =>
            aclChange({ ...acl, patternType: acl.patternType ?? PatternType.LITERAL }, acl.errorCode),
          )
        : [{ errorCode }],
    ),
})

export function handleDescribeAcls(
  { authorizer, image }: BrokerServices,
  filter: RequestOf<'DescribeAcls'>,
): ResponseInputOf<'DescribeAcls'> {
  if (!authorizer.isEnabled) return { ...outcomeOf('SECURITY_DISABLED', DISABLED), resources: [] }
  const problem = findFilterProblem(filter)
  if (problem !== null)
    return { ...outcomeOf('INVALID_REQUEST', `Invalid ACL filter: ${problem}`), resources: [] }
  const resources = [...image().acls.byPattern.values()].flatMap((pattern) => {
    const acls = [...pattern.values()].flat().filter((acl) => matchesFilter(filter, acl))
    if (acls[0] === undefined) return []
    const { resourceType, resourceName, patternType } = acls[0]
    return [{ resourceType, resourceName, patternType, acls }]
  })
  return { ...SUCCESS, resources }
}

/**
 * Declares an API that changes ACLs. Without an authorizer it rejects every change, because ACLs would suggest a protection that
 * does not exist.
 */
function changeAclsApi<A extends 'CreateAcls' | 'DeleteAcls'>(
  api: A,
  traits: ApiTraits<A>,
): ApiDeclaration<A> {
  const handle = askController(api)
  return anyBroker<A>(
    onController(api, 'ALTER'),
    (services, request, context) =>
      services.authorizer.isEnabled
        ? handle(services, request, context)
        : services.controller.errorResponse(api, request, 'SECURITY_DISABLED', DISABLED),
    traits,
  )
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
