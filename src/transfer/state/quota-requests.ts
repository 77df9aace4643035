/** Lists and writes quotas of every entity and limit that Kafka has. */
import type { AdminOptions, ValidatingOptions } from '../../client/admin/admin-types.ts'
import { brokerError } from '../../client/client-error.ts'
import type { Client } from '../../client/client.ts'
import { requestsOf } from '../cluster-queries.ts'
import { InvalidField, object, string } from './fields.ts'

const ENTITIES = { user: 'user', clientId: 'client-id', ip: 'ip' } as const
const RATES = {
  producerByteRate: 'producer_byte_rate',
  consumerByteRate: 'consumer_byte_rate',
  requestPercentage: 'request_percentage',
} as const
/** The limits that are copied only to Millrace. */
const LATER_RATES = {
  controllerMutationRate: 'controller_mutation_rate',
  connectionCreationRate: 'connection_creation_rate',
} as const

export const LIMIT_FIELDS = entriesOf({ ...RATES, ...LATER_RATES }).map(([field]) => field)

/** A quota in the form that a backup stores. A null name means the default entity, and a null or missing limit is not set. */
export type Quota = Readonly<
  Partial<
    Record<keyof typeof ENTITIES, string | null | undefined> &
      Record<keyof typeof RATES | keyof typeof LATER_RATES, number | null | undefined>
  >
>

export async function listQuotas(client: Client, options: AdminOptions): Promise<Quota[]> {
  const attempted = 'Cannot describe quotas'
  const { errorCode, errorMessage, entries } = await requestsOf(client).ask(
    'DescribeClientQuotas',
    attempted,
    options,
    () => ({ components: [], strict: false }),
  )
  if (errorCode !== 0) throw brokerError(attempted, errorCode, errorMessage)
  return (entries ?? []).map(({ entity, values }): Quota => {
    const limit = (name: string): number | undefined => values.find(({ key }) => key === name)?.value
    return {
      ...fieldsOf(ENTITIES, (type) => entity.find(({ entityType }) => entityType === type)?.entityName),
      ...fieldsOf(RATES, (name) => limit(name) ?? null),
      ...fieldsOf(LATER_RATES, limit),
    }
  })
}

/** Sets the limits of `quota`, and removes the limits that only `replaced` has. */
export async function writeQuota(
  client: Client,
  quota: Quota,
  options: ValidatingOptions,
  replaced: Quota = {},
): Promise<void> {
  const attempted = 'Cannot alter quotas'
  const entity = entriesOf(ENTITIES).flatMap(([field, entityType]) => {
    const entityName = quota[field]
    return entityName === undefined ? [] : { entityType, entityName }
  })
  const ops = entriesOf({ ...RATES, ...LATER_RATES })
    .filter(([field]) => typeof (quota[field] ?? replaced[field]) === 'number')
    .map(([field, key]) => ({ key, value: quota[field] ?? 0, remove: typeof quota[field] !== 'number' }))
  if (ops.length === 0) return
  const { entries } = await requestsOf(client).change('AlterClientQuotas', attempted, options, () => ({
    entries: [{ entity, ops }],
    validateOnly: options.validateOnly ?? false,
  }))
  const failed = entries.find(({ errorCode }) => errorCode !== 0)
  if (failed !== undefined) throw brokerError(attempted, failed.errorCode, failed.errorMessage)
}

/** @throws {InvalidField} */
export function parseQuota(value: unknown, at: string): Quota {
  const fields = object(value, at)
  return {
    ...fieldsOf(ENTITIES, (_, key) =>
      fields[key] === undefined || fields[key] === null ? fields[key] : string(fields[key], `${at}.${key}`),
    ),
    ...fieldsOf({ ...RATES, ...LATER_RATES }, (_, key) => {
      const found = fields[key]
      if (found === undefined || found === null || (typeof found === 'number' && found >= 0)) return found
      throw new InvalidField(`${at}.${key}`, 'a positive number or null')
    }),
  }
}

/**
 * Serializes a quota's limits for its digest. For a quota without `LATER_RATES`, the text equals what release 0.3.0 hashed, so
 * the digests that its mirrors stored still match.
 */
export function limitsOf(quota: Quota): string {
  const later = entriesOf(LATER_RATES).flatMap(([field]) =>
    typeof quota[field] === 'number' ? `${field}=${quota[field]}` : [],
  )
  return [...entriesOf(RATES).map(([field]) => quota[field]), ...later].join()
}

/** Formats the limits, such as `producerByteRate=1024`. */
export function describeLimits(quota: Quota): string {
  return LIMIT_FIELDS.flatMap((field) =>
    typeof quota[field] === 'number' ? `${field}=${quota[field]}` : [],
  ).join(', ')
}

export function withoutLaterRates(quota: Quota): Quota {
  return { ...quota, ...fieldsOf(LATER_RATES, () => undefined) }
}

function entriesOf<Field extends string>(table: Readonly<Record<Field, string>>): [Field, string][] {
  return Object.entries(table) as [Field, string][]
}

function fieldsOf<Field extends string, Value>(
  table: Readonly<Record<Field, string>>,
  valueOf: (name: string, field: string) => Value,
): Record<Field, Value> {
  return Object.fromEntries(entriesOf(table).map(([field, name]) => [field, valueOf(name, field)])) as Record<
    Field,
    Value
  >
}
