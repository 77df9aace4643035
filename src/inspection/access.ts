/** What the console needs to know of access, beyond the public API. */
import type { Admin, AdminOptions } from '../client.ts'
import { listConfiguredUsers } from '../client/admin/configured-users.ts'
import { KEY_RESOURCE_PREFIX } from '../protocol/key-limits.ts'

/** The users that a broker's settings name, and that a new user must therefore not replace. */
export function listReservedUsers(admin: Admin, options: AdminOptions): Promise<string[]> {
  return listConfiguredUsers(admin, 'Cannot list the super users', options)
}

/** The topic name by which an ACL names a key. */
export function resourceOfKey(key: string): string {
  return KEY_RESOURCE_PREFIX + key
}
