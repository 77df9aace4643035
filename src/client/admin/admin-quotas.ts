/** Lists and alters client quotas. Control plane. */
import { QuotaMatch } from '../../protocol/messages/client-quotas.ts'
import {
  CLIENT_ENTITY,
  CONNECTION_RATE,
  entityKey,
  entityOf,
  IP_ENTITY,
  MUTATION_RATE,
  USER_ENTITY,
  type QuotaEntityParts,
} from '../../security/quota.ts'
import { checkOptions, show } from '../check-options.ts'
import { brokerError, ClientError } from '../client-error.ts'
import type { AdminRequests } from './admin-requests.ts'
import type { AdminOptions, ValidatingOptions } from './admin-types.ts'
import { isRequested } from '../validate-only.ts'

/** A user, a client ID, or both. Null means the default quota, which applies to each user or client ID without a quota of its own. */
export interface QuotaEntity {
  readonly user?: string | null | undefined
  readonly clientId?: string | null | undefined
}

/** What a quota applies to. */
export interface QuotaTarget extends QuotaEntity {
  /** An IP address, instead of a user and a client id. */
  readonly ip?: string | null | undefined
}

/** Limits per broker. Null means that the quota is not set. */
export interface QuotaLimits {
  /** Bytes of Produce requests per second. */
  readonly producerByteRate: number | null
  /** Bytes of fetched records per second. */
  readonly consumerByteRate: number | null
  /** Percent of one thread's time. */
  readonly requestPercentage: number | null
  /** Partitions created or deleted per second. A description has it only if it is set. */
  readonly controllerMutationRate?: number | null
  /** New connections per second; the only quota of an `ip`. A description has it only if it is set. */
  readonly connectionCreationRate?: number | null
}

/** The quotas of one entity. */
export interface QuotaDescription extends QuotaTarget, QuotaLimits {}

const KEYS = {
  producerByteRate: 'producer_byte_rate',
  consumerByteRate: 'consumer_byte_rate',
  requestPercentage: 'request_percentage',
  controllerMutationRate: MUTATION_RATE,
  connectionCreationRate: CONNECTION_RATE,
} as const

export async function describeQuotas(
  requests: AdminRequests,
  filter: QuotaTarget,
  options: AdminOptions,
  includeIps = false,
): Promise<QuotaDescription[]> {
  const attempted = 'Cannot describe quotas'
  const components = partsOf(attempted, filter).map(({ entityType, entityName }) => ({
    entityType,
    matchType: entityName === null ? QuotaMatch.DEFAULT : QuotaMatch.EXACT,
    match: entityName,
  }))
  const response = await requests.ask('DescribeClientQuotas', attempted, options, () => ({
    components,
    strict: false,
  }))
  if (response.errorCode !== 0) throw brokerError(attempted, response.errorCode, response.errorMessage)
  return (response.entries ?? [])
    .sort((a, b) => (entityKey(a.entity) < entityKey(b.entity) ? -1 : 1))
    .map(({ entity, values }) => {
      const limit = (name: string): number | null => values.find(({ key }) => key === name)?.value ?? null
      const ip = entity.find(({ entityType }) => entityType === IP_ENTITY)?.entityName
      const controllerMutationRate = limit(MUTATION_RATE)
      return {
        user: entity.find(({ entityType }) => entityType === USER_ENTITY)?.entityName,
        clientId: entity.find(({ entityType }) => entityType === CLIENT_ENTITY)?.entityName,
        producerByteRate: limit(KEYS.producerByteRate),
        consumerByteRate: limit(KEYS.consumerByteRate),
        requestPercentage: limit(KEYS.requestPercentage),
        ...(controllerMutationRate !== null && { controllerMutationRate }),
        ...(ip !== undefined && { ip, connectionCreationRate: limit(CONNECTION_RATE) }),
      }
    })
    .filter(({ ip }) => ip === undefined || includeIps || filter.ip !== undefined)
}

export async function alterQuotas(
  requests: AdminRequests,
  entity: QuotaTarget,
  limits: { readonly [Name in keyof QuotaLimits]?: QuotaLimits[Name] | undefined },
  options: ValidatingOptions,
): Promise<void> {
  const attempted = 'Cannot alter quotas'
  checkOptions('quotas', limits, {
    producerByteRate: true,
    consumerByteRate: true,
    requestPercentage: true,
    controllerMutationRate: true,
    connectionCreationRate: true,
  })
  const ops = (Object.keys(KEYS) as (keyof QuotaLimits)[]).flatMap((name) => {
    const value = limits[name]
    if (value === undefined) return []
    if (value !== null && !(Number.isFinite(value) && value > 0))
      throw new ClientError(
        'CLIENT_BAD_ARGUMENT',
        `${attempted}: ${name} is ${show(value)}, expected a positive number or null`,
      )
    return [{ key: KEYS[name], value: value ?? 0, remove: value === null }]
  })
  const request = {
    entries: [{ entity: partsOf(attempted, entity), ops }],
    validateOnly: isRequested(options),
  }
  const { entries } = await requests.change('AlterClientQuotas', attempted, options, () => request)
  const failed = entries.find(({ errorCode }) => errorCode !== 0)
  if (failed !== undefined) throw brokerError(attempted, failed.errorCode, failed.errorMessage)
}

function partsOf(attempted: string, entity: QuotaTarget): QuotaEntityParts {
  checkOptions('quota entity', entity, { user: true, clientId: true, ip: true })
  for (const [name, value] of Object.entries(entity)) {
    if (typeof (value ?? '') !== 'string')
      throw new ClientError(
        'CLIENT_BAD_ARGUMENT',
        `${attempted}: ${name} is ${show(value)}, expected a string or null`,
      )
  }
  const { user, clientId, ip } = entity
  return [
    ...entityOf(user, clientId),
    ...(ip === undefined ? [] : [{ entityType: IP_ENTITY, entityName: ip }]),
  ]
}
