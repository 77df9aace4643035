/** AlterClientQuotas. The changes of one entity apply together or not at all. */
import { ITEMS_PER_REQUEST_MAX, SECURITY_ENTRIES_MAX, SECURITY_TEXT_LENGTH_MAX } from '../metadata/limits.ts'
import type { MetadataRecordInput } from '../metadata/records.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import type { ErrorName } from '../protocol/errors.ts'
import {
  CLIENT_ENTITY,
  CONNECTION_RATE,
  entityKey,
  IP_ENTITY,
  MUTATION_RATE,
  QUOTA_KEYS,
  USER_ENTITY,
  type QuotaEntityParts,
} from '../security/quota.ts'
import { outcomeOf, repeated, SUCCESS, type Operation, type Decision } from './operation.ts'
import { canonicalAddress } from '../metadata/config-limits.ts'

type Request = RequestOf<'AlterClientQuotas'>
type Response = ResponseOf<'AlterClientQuotas'>

export const alterClientQuotas: Operation<Request, Response> = {
  decide(request, { image }) {
    const reject = (error: ErrorName, cause: string): Decision<Response> => ({
      records: [],
      response: alterClientQuotas.reject(request, error, `Cannot alter quotas: ${cause}`),
    })
    if (request.entries.length > ITEMS_PER_REQUEST_MAX)
      return reject('POLICY_VIOLATION', `a request can have at most ${ITEMS_PER_REQUEST_MAX} entities`)
    const duplicates = repeated(request.entries.map(({ entity }) => entityKey(entity)))
    const records: MetadataRecordInput[] = []
    let entityCount = image.quotas.size
    const entries = request.entries.map(({ entity, ops }) => {
      const key = entityKey(entity)
      const problem = duplicates.has(key)
        ? 'the request lists the entity twice'
        : (findEntityProblem(entity) ?? findValueProblem(entity, ops))
      if (problem !== null) return { entity, ...outcomeOf('INVALID_REQUEST', `Invalid quota: ${problem}`) }
      const current = image.quotas.get(key)?.values
      const changes = ops.filter((op) => current?.get(op.key) !== (op.remove ? undefined : op.value))
      if (current === undefined && changes.length > 0) entityCount++
      for (const op of changes) records.push({ kind: 'clientQuota', entity, ...op })
      return { entity, ...SUCCESS }
    })
    if (entityCount > SECURITY_ENTRIES_MAX)
      return reject('POLICY_VIOLATION', `at most ${SECURITY_ENTRIES_MAX} entities can have quotas`)
    return { records: request.validateOnly ? [] : records, response: { throttleTimeMs: 0, entries } }
  },

  reject: ({ entries }, error, message) => ({
    throttleTimeMs: 0,
    entries: entries.map(({ entity }) => ({ entity, ...outcomeOf(error, message) })),
  }),
}

function findEntityProblem(entity: QuotaEntityParts): string | null {
  const types = entity.map(({ entityType }) => entityType)
  if (types.includes(IP_ENTITY)) {
    if (types.length > 1) return 'ip cannot be combined with other entity types'
    const name = entity[0]!.entityName
    return name === null || canonicalAddress(name) !== undefined
      ? null
      : 'the name of an ip entity must be an IPv4 or IPv6 address'
  }
  const isSupported = types.every((type) => type === USER_ENTITY || type === CLIENT_ENTITY)
  if (types.length === 0 || !isSupported || repeated(types).size > 0)
    return `the entity must be a ${USER_ENTITY}, a ${CLIENT_ENTITY}, one of each, or an ${IP_ENTITY}`
  if (entity.some(({ entityName: name }) => name === '' || (name?.length ?? 0) > SECURITY_TEXT_LENGTH_MAX))
    return `an entity name must have 1 to ${SECURITY_TEXT_LENGTH_MAX} characters`
  return null
}

function findValueProblem(entity: QuotaEntityParts, ops: Request['entries'][number]['ops']): string | null {
  if (repeated(ops.map(({ key }) => key)).size > 0) return 'the request lists a key twice'
  const keys = entity[0]!.entityType === IP_ENTITY ? [CONNECTION_RATE] : [...QUOTA_KEYS, MUTATION_RATE]
  for (const { key, value, remove } of ops) {
    if (remove) continue
    if (!keys.includes(key)) return `the supported keys are ${keys.join(', ')}`
    if (!(value > 0 && value <= 2 ** 63)) return `${key} is ${value}, must be above 0 and at most 2^63`
    if (key === CONNECTION_RATE && value >= 2 ** 31) return `${key} must be below 2^31`
    if (key !== 'request_percentage' && key !== MUTATION_RATE && !Number.isInteger(value))
      return `${key} must be a whole number`
  }
  return null
}
