/** Which resources an ACL applies to. Pure. */
import type { AclBinding } from '../../client/admin/admin-acls.ts'

export type Acl = Required<AclBinding>
type Pattern = Pick<Acl, 'resourceType' | 'resourceName' | 'patternType'>

export const EVERYONE = 'User:*'

/** Whether every resource that `inner` matches is also matched by `outer`. */
export function covers(outer: Pattern, inner: Pattern): boolean {
  if (outer.resourceType !== inner.resourceType) return false
  if (outer.resourceType === 'CLUSTER') return true
  if (outer.patternType === 'PREFIXED') return inner.resourceName.startsWith(outer.resourceName)
  return (
    outer.resourceName === '*' ||
    (inner.patternType === 'LITERAL' && inner.resourceName === outer.resourceName)
  )
}
