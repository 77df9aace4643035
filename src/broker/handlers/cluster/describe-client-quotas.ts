/** DescribeClientQuotas (API key 48), from this broker's metadata. */
import { outcomeOf, repeated, SUCCESS, type Outcome } from '../../../controller/operation.ts'
import type { RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import { QuotaMatch } from '../../../protocol/messages/client-quotas.ts'
import { CLIENT_ENTITY, IP_ENTITY, USER_ENTITY, type QuotaEntityParts } from '../../../security/quota.ts'
import type { BrokerServices } from '../../services.ts'
import { anyBroker, READ_ONLY } from '../api-declaration.ts'
import { CLUSTER_DENIED } from '../rule.ts'
import { onCluster } from './cluster-rules.ts'
import { BY_STATE } from '../api-limits.ts'

type Request = RequestOf<'DescribeClientQuotas'>

export const describeClientQuotasApi = anyBroker<'DescribeClientQuotas'>(
  onCluster('DESCRIBE_CONFIGS', () => ({
    ...CLUSTER_DENIED,
    entries: null,
  })),
  handleDescribeClientQuotas,
  {
    limits: BY_STATE,
    retryError: 'REQUEST_TIMED_OUT',
    ...READ_ONLY,
  },
)

export function handleDescribeClientQuotas(
  { image }: BrokerServices,
  request: Request,
): ResponseInputOf<'DescribeClientQuotas'> {
  const failure = checkFilter(request)
  if (failure !== null) return { ...failure, entries: null }
  const entries = [...image().quotas.values()]
    .filter(({ entity }) => matches(request, entity))
    .map(({ entity, values }) => ({ entity, values: Array.from(values, ([key, value]) => ({ key, value })) }))
  return { ...SUCCESS, entries }
}

function matches({ components, strict }: Request, entity: QuotaEntityParts): boolean {
  if (strict && entity.length !== components.length) return false
  return components.every(({ entityType, matchType, match }) =>
    entity.some(
      (part) => part.entityType === entityType && (matchType === QuotaMatch.ANY || part.entityName === match),
    ),
  )
}

function checkFilter({ components }: Request): Outcome | null {
  const invalid = (cause: string): Outcome => outcomeOf('INVALID_REQUEST', `Invalid quota filter: ${cause}`)
  const types = components.map(({ entityType }) => entityType)
  if (types.includes('') || repeated(types).size > 0)
    return invalid('an entity type is empty or listed twice')
  if (!types.every((type) => [USER_ENTITY, CLIENT_ENTITY, IP_ENTITY].includes(type)))
    return outcomeOf('UNSUPPORTED_VERSION', 'Invalid quota filter: unknown entity type')
  if (types.includes(IP_ENTITY) && types.length > 1)
    return invalid('ip cannot be combined with other entity types')
  for (const { matchType, match } of components) {
    if (matchType < QuotaMatch.EXACT || matchType > QuotaMatch.ANY)
      return invalid(`unknown match type ${matchType}`)
    if ((matchType === QuotaMatch.EXACT) === (match === null))
      return invalid('an exact match needs a name, and other match types take none')
  }
  return null
}
