/** What the console needs to know of access, beyond the public API. */
export { listConfiguredUsers } from '../client/admin/configured-users.ts'
export { KEY_RESOURCE_PREFIX } from '../protocol/key-limits.ts'
