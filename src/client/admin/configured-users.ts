/** The super users and the logins in a broker's settings, which the list of stored credentials lacks. Needs ALTER on the cluster. */
import type { AdminOptions } from './admin-types.ts'
import { Admin } from './admin.ts'
import { brokerError } from '../client-error.ts'

export async function listConfiguredUsers(
  admin: Admin,
  attempted: string,
  options: AdminOptions,
): Promise<string[]> {
  const { errorCode, errorMessage, configuredUsers } = await Admin.requestsOf(admin).ask(
    'ExportCredentials',
    attempted,
    options,
    () => ({ users: [] }),
  )
  if (errorCode !== 0) throw brokerError(attempted, errorCode, errorMessage)
  return configuredUsers ?? []
}
