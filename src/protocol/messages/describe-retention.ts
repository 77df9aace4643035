/**
 * DescribeRetention (API key 1120, Millrace's own): a node asks another for its clock and for the retention settings in its
 * config file. Between nodes only, from feature level 5.
 */
import { array, int32, int64, message, string, struct } from '../schema/fields.ts'

const FIRST = { versions: '0', flexible: '0+' } as const

export const DescribeRetentionRequest = message('DescribeRetentionRequest', FIRST, {})

export const DescribeRetentionResponse = message('DescribeRetentionResponse', FIRST, {
  wallTimeMs: int64(),
  metadataEndOffset: int64(), // the end offset of the metadata that the node has applied
  settings: array(struct({ name: string(), value: string() })), // the node's retention settings, with the built-in defaults filled in
  configsChecksum: int32(), // a checksum of the configs in the metadata that the node has applied
})
