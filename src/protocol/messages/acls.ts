/**
 * DescribeAcls (API key 29), CreateAcls (30) and DeleteAcls (31), from KIP-140.
 *
 * v1 pattern types (KIP-290) · v2 flexible · v3 the USER resource type
 */
import { array, int16, int32, int8, message, string, struct } from '../schema/fields.ts'

const VERSIONS = { versions: '1-3', flexible: '2+' } as const

const throttleTimeMs = int32({ fallback: 0 })
const outcome = { errorCode: int16(), errorMessage: string({ nullable: '0+' }) }
const patternType = int8({ fallback: 3 })
const resource = { resourceType: int8(), resourceName: string() }
const entry = { principal: string(), host: string(), operation: int8(), permissionType: int8() }
const filter = {
  resourceTypeFilter: int8(),
  resourceNameFilter: string({ nullable: '0+' }),
  patternTypeFilter: patternType,
  principalFilter: string({ nullable: '0+' }),
  hostFilter: string({ nullable: '0+' }),
  operation: int8(),
  permissionType: int8(),
}

export const DescribeAclsRequest = message('DescribeAclsRequest', VERSIONS, filter)

export const DescribeAclsResponse = message('DescribeAclsResponse', VERSIONS, {
  throttleTimeMs,
  ...outcome,
  resources: array(struct({ ...resource, patternType, acls: array(struct(entry)) })),
})

export const CreateAclsRequest = message('CreateAclsRequest', VERSIONS, {
  creations: array(struct({ ...resource, resourcePatternType: patternType, ...entry })),
})

export const CreateAclsResponse = message('CreateAclsResponse', VERSIONS, {
  throttleTimeMs,
  results: array(struct(outcome)),
})

export const DeleteAclsRequest = message('DeleteAclsRequest', VERSIONS, { filters: array(struct(filter)) })

export const DeleteAclsResponse = message('DeleteAclsResponse', VERSIONS, {
  throttleTimeMs,
  filterResults: array(
    struct({ ...outcome, matchingAcls: array(struct({ ...outcome, ...resource, patternType, ...entry })) }),
  ),
})
