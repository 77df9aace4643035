/**
 * DescribePermissions (API key 1045, Millrace's own): what the caller may do with some resources. Kafka's authorized
 * operations (KIP-430) cover neither transactional IDs nor resources that do not exist yet.
 */
import { array, int16, int32, int8, message, string, struct } from '../schema/fields.ts'

const V0 = { versions: '0', flexible: '0+' } as const

export const DescribePermissionsRequest = message('DescribePermissionsRequest', V0, {
  // An empty topic name stands for any topic. The cluster's name is ignored.
  resources: array(struct({ resourceType: int8(), resourceName: string() })),
})

export const DescribePermissionsResponse = message('DescribePermissionsResponse', V0, {
  throttleTimeMs: int32(),
  errorCode: int16(),
  authorizedOperations: array(int32()), // for each resource, bits indexed by operation code
})
