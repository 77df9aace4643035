/**
 * Warns when new ACLs would take access to schema subjects away from users. A subject inherits its topic's ACLs only until an ACL
 * names the subject, so the first such ACL can lock other users out.
 */
import { findTopicOfSubject, SUBJECT_RESOURCE_PREFIX } from '../base/subject-names.ts'
import { ClientError, type AclBinding, type Admin } from '../client.ts'

/** The rights on a subject that an ACL for each operation grants. */
const RIGHTS: Readonly<Record<string, readonly string[]>> = {
  ALL: ['DESCRIBE', 'WRITE', 'DELETE', 'ALTER_CONFIGS'],
  READ: ['DESCRIBE'],
  WRITE: ['DESCRIBE', 'WRITE'],
  DELETE: ['DESCRIBE', 'DELETE'],
  ALTER: ['DESCRIBE'],
  DESCRIBE: ['DESCRIBE'],
  ALTER_CONFIGS: ['ALTER_CONFIGS'],
}
const NAMED_MAX = 5

/** Call it before the ACLs are created. @returns A warning, or null if no one loses access. */
export async function findSubjectLosses(admin: Admin, added: readonly AclBinding[]): Promise<string | null> {
  const naming = added.filter(namesSubjects)
  if (naming.length === 0) return null
  const existing = await admin.describeAcls({ resourceType: 'TOPIC' }).catch((error: unknown) => {
    // Ignore a failed lookup. The user may be allowed to create ACLs but not to list them, and the creation reports its own failure.
    if (error instanceof ClientError) return []
    throw error
  })
  const formerNaming = existing.filter(namesSubjects)
  const grants = [...existing, ...added].filter(
    ({ resourceType, permission = 'ALLOW', operation }) =>
      resourceType === 'TOPIC' && permission === 'ALLOW' && operation in RIGHTS,
  )
  const losers = new Set<string>()
  for (const grant of grants) {
    if (added.includes(grant) || grant.resourceName === '*' || losers.has(grant.principal)) continue
    const rightsOn = (name: string): readonly string[] =>
      grants
        .filter((acl) => [grant.principal, 'User:*'].includes(acl.principal) && matches(acl, name))
        .flatMap(({ operation }) => RIGHTS[operation]!)
    const losesAccess = (name: string): boolean =>
      naming.some((acl) => matches(acl, name)) &&
      !formerNaming.some((acl) => matches(acl, name)) &&
      RIGHTS[grant.operation]!.some((right) => !rightsOn(name).includes(right))
    if (inheritingSubjects(grant, naming).some(losesAccess)) losers.add(grant.principal)
  }
  if (losers.size === 0) return null
  const more = losers.size > NAMED_MAX ? ` and ${losers.size - NAMED_MAX} more` : ''
  return (
    `A subject that an ACL names no longer follows the ACLs of its topic. This takes access from ${[...losers].slice(0, NAMED_MAX).join(', ')}${more}. ` +
    'Allow them on the subject too, or remove the new ACL'
  )
}

function namesSubjects({ resourceType, resourceName, patternType }: AclBinding): boolean {
  const coversAll = patternType === 'PREFIXED' && SUBJECT_RESOURCE_PREFIX.startsWith(resourceName)
  return resourceType === 'TOPIC' && (coversAll || resourceName.startsWith(SUBJECT_RESOURCE_PREFIX))
}

function matches({ resourceName, patternType }: AclBinding, name: string): boolean {
  return patternType === 'PREFIXED' ? name.startsWith(resourceName) : [name, '*'].includes(resourceName)
}

/**
 * Returns sample resource names of schema subjects that inherit the topic ACL `grant`. For each subject ACL in `naming` that
 * covers some of those subjects, one name that it covers is included.
 */
function inheritingSubjects(grant: AclBinding, naming: readonly AclBinding[]): string[] {
  const named = naming.map(({ resourceName }) => resourceName.slice(SUBJECT_RESOURCE_PREFIX.length))
  return [grant.resourceName, ...named]
    .flatMap((name) => [name, `${name}-key`, `${name}-value`])
    .filter((subject) => {
      const topic = findTopicOfSubject(subject)
      return topic !== null && matches(grant, topic)
    })
    .map((subject) => SUBJECT_RESOURCE_PREFIX + subject)
}
