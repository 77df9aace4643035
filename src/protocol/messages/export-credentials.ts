/** ExportCredentials (API key 1034, Millrace's own): the stored SCRAM credentials. AlterUserScramCredentials imports them. */
import { array, bytes, int16, int32, int8, message, string, struct } from '../schema/fields.ts'
import { OWN_TAG_FIRST } from '../schema/check.ts'

export const ExportCredentialsRequest = message(
  'ExportCredentialsRequest',
  { versions: '0', flexible: '0+' },
  {
    users: array(string(), { nullable: '0+' }), // null: all
  },
)

export const ExportCredentialsResponse = message(
  'ExportCredentialsResponse',
  { versions: '0', flexible: '0+' },
  {
    errorCode: int16(),
    errorMessage: string({ nullable: '0+' }),
    credentials: array(
      struct({
        name: string(),
        mechanism: int8(),
        iterations: int32(),
        salt: bytes(),
        storedKey: bytes(),
        serverKey: bytes(),
      }),
    ),
    // The super users and the logins in the broker's settings. Null before release 0.4.0.
    configuredUsers: array(string(), { tag: OWN_TAG_FIRST, nullable: '0+', fallback: null }),
  },
)
