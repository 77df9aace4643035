/**
 * DescribeClientQuotas (API key 48) and AlterClientQuotas (49), from KIP-546.
 *
 * v1 flexible
 */
import { array, bool, float64, int16, int32, int8, message, string, struct } from '../schema/fields.ts'

const VERSIONS = { versions: '0-1', flexible: '1+' } as const

export const QuotaMatch = { EXACT: 0, DEFAULT: 1, ANY: 2 } as const

const outcome = { errorCode: int16(), errorMessage: string({ nullable: '0+' }) }
/** The entity that a quota applies to. A null name means the default entity of its type. */
const entity = array(struct({ entityType: string(), entityName: string({ nullable: '0+' }) }))

export const DescribeClientQuotasRequest = message('DescribeClientQuotasRequest', VERSIONS, {
  components: array(struct({ entityType: string(), matchType: int8(), match: string({ nullable: '0+' }) })),
  strict: bool(), // excludes entities with other entity types
})

export const DescribeClientQuotasResponse = message('DescribeClientQuotasResponse', VERSIONS, {
  throttleTimeMs: int32({ fallback: 0 }),
  ...outcome,
  entries: array(struct({ entity, values: array(struct({ key: string(), value: float64() })) }), {
    nullable: '0+',
  }),
})

export const AlterClientQuotasRequest = message('AlterClientQuotasRequest', VERSIONS, {
  entries: array(struct({ entity, ops: array(struct({ key: string(), value: float64(), remove: bool() })) })),
  validateOnly: bool(),
})

export const AlterClientQuotasResponse = message('AlterClientQuotasResponse', VERSIONS, {
  throttleTimeMs: int32({ fallback: 0 }),
  entries: array(struct({ ...outcome, entity })),
})
