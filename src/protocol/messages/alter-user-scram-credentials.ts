/**
 * AlterUserScramCredentials (API key 51): sets and deletes SCRAM credentials (KIP-554). The client salts the password.
 */
import { array, bytes, int16, int32, int8, message, string, struct, type Infer } from '../schema/fields.ts'

export const AlterUserScramCredentialsRequest = message(
  'AlterUserScramCredentialsRequest',
  { versions: '0', flexible: '0+' },
  {
    deletions: array(struct({ name: string(), mechanism: int8() })),
    upsertions: array(
      struct({
        name: string(),
        mechanism: int8(),
        iterations: int32(),
        salt: bytes(),
        saltedPassword: bytes(),
        // Millrace extension: the keys from ExportCredentials, used when `saltedPassword` is empty.
        storedKey: bytes({ tag: 30 }),
        serverKey: bytes({ tag: 31 }),
      }),
    ),
  },
)
export type AlterUserScramCredentialsRequest = Infer<typeof AlterUserScramCredentialsRequest>

export const AlterUserScramCredentialsResponse = message(
  'AlterUserScramCredentialsResponse',
  { versions: '0', flexible: '0+' },
  {
    throttleTimeMs: int32({ fallback: 0 }),
    results: array(struct({ user: string(), errorCode: int16(), errorMessage: string({ nullable: '0+' }) })),
  },
)
export type AlterUserScramCredentialsResponse = Infer<typeof AlterUserScramCredentialsResponse>
