/** Metadata records for ACLs, client quotas and SCRAM credentials, in Kafka's layouts.  */
import { OWN_TAG_FIRST } from '../protocol/schema/check.ts'
import {
  array,
  bool,
  bytes,
  float64,
  int32,
  int64,
  int8,
  message,
  string,
  struct,
  uuid,
} from '../protocol/schema/fields.ts'

const VERSIONS = { versions: '0', flexible: '0+' } as const

export const AccessControlEntryRecord = message('AccessControlEntryRecord', VERSIONS, {
  id: uuid(),
  resourceType: int8(),
  resourceName: string(),
  patternType: int8(),
  principal: string(),
  host: string(),
  operation: int8(),
  permissionType: int8(),
})

export const RemoveAccessControlEntryRecord = message('RemoveAccessControlEntryRecord', VERSIONS, {
  id: uuid(),
})

export const ClientQuotaRecord = message('ClientQuotaRecord', VERSIONS, {
  entity: array(struct({ entityType: string(), entityName: string({ nullable: '0+' }) })),
  key: string(),
  value: float64(),
  remove: bool(),
})

export const UserScramCredentialRecord = message('UserScramCredentialRecord', VERSIONS, {
  name: string(),
  mechanism: int8(), // 1 SCRAM-SHA-256, 2 SCRAM-SHA-512
  salt: bytes(),
  storedKey: bytes(),
  serverKey: bytes(),
  iterations: int32(),
})

/** Millrace's own. Revokes the user's tokens that were issued up to `revokedAtMs`. */
export const TokenRevocationRecord = message('TokenRevocationRecord', VERSIONS, {
  name: string(),
  revokedAtMs: int64(),
  // The fingerprints of the settings' passwords that ended with the user's deletion. 0.8.0 skips the field.
  retiredPasswords: array(string(), { tag: OWN_TAG_FIRST }),
})

export const RemoveUserScramCredentialRecord = message('RemoveUserScramCredentialRecord', VERSIONS, {
  name: string(),
  mechanism: int8(),
})
