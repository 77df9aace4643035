/** The topics that were switched to the target, and the state there that their applications use. Each part is read once, on demand. */
import { findTopicOfSubject, SUBJECT_RESOURCE_PREFIX } from '../../base/subject-names.ts'
import { BackupClient } from '../../client/backup/backup-client.ts'
import { openIfDenied, readAuthorizer } from '../cluster-queries.ts'
import { codeOf } from '../transfer-error.ts'
import { EVERYONE, type Acl } from './acl-patterns.ts'
import type { Round } from './round.ts'

export class Switched {
  readonly #round: Round
  readonly #topics: ReadonlySet<string>
  #principals: Promise<ReadonlySet<string>> | undefined
  #groups: Promise<ReadonlySet<string>> | undefined

  constructor(round: Round, topics: readonly string[]) {
    this.#round = round
    this.#topics = new Set(topics)
  }

  hasTopic(topic: string): boolean {
    return this.#topics.has(topic)
  }

  /** Whether the ACL applies to a switched topic, or to one of its subjects. */
  isCoveredBy(acl: Acl): boolean {
    if (acl.resourceType !== 'TOPIC') return false
    const isOnSubject = acl.resourceName.startsWith(SUBJECT_RESOURCE_PREFIX)
    const name = acl.resourceName.slice(isOnSubject ? SUBJECT_RESOURCE_PREFIX.length : 0)
    if (this.#topics.has(isOnSubject ? (findTopicOfSubject(name) ?? '') : name)) return true
    if (acl.patternType === 'LITERAL') return name === '*'
    return [...this.#topics].some((topic) => (isOnSubject ? `${topic}-` : topic).startsWith(name))
  }

  /**
   * Whether a change to the schema subject must not be mirrored, because its topic was switched to the target. A subject that is
   * not named after a topic may be used by any topic, so after any switch its removals are not mirrored.
   */
  decidesOnSubject(subject: string, isRemoval: boolean): boolean {
    const topic = findTopicOfSubject(subject.replace(/^:[^:]*:/, ''))
    return topic === null ? isRemoval : this.#topics.has(topic)
  }

  /** Whether the principal may use a switched topic. */
  async hasPrincipal(principal: string): Promise<boolean> {
    const principals = await (this.#principals ??= this.#readPrincipals())
    return principal === EVERYONE || principals.has(EVERYONE) || principals.has(principal)
  }

  /** Whether the group has a position in a switched topic. */
  async hasGroup(groupId: string): Promise<boolean> {
    return (await (this.#groups ??= this.#readGroups())).has(groupId)
  }

  async #readPrincipals(): Promise<ReadonlySet<string>> {
    const { target, signal } = this.#round
    try {
      const acls = await target.admin().describeAcls({ permission: 'ALLOW' }, { signal })
      const { superUsers, isOpenWithoutAcls } = await readAuthorizer(target, { signal }).catch(openIfDenied)
      const allowed = acls.filter((acl) => this.isCoveredBy(acl)).map(({ principal }) => principal)
      return new Set(isOpenWithoutAcls ? [EVERYONE] : [...superUsers, ...allowed])
    } catch (error) {
      if (codeOf(error) === 'SECURITY_DISABLED') return new Set([EVERYONE])
      throw error
    }
  }

  async #readGroups(): Promise<ReadonlySet<string>> {
    const { target, signal } = this.#round
    const backups = new BackupClient(target)
    const groups = [
      ...(await backups.readPositions('consumer', { signal })),
      ...(await backups.readPositions('share', { signal })),
    ]
    return new Set(
      groups
        .filter(({ offsets }) => offsets.some(({ topic }) => this.#topics.has(topic)))
        .map(({ groupId }) => groupId),
    )
  }
}
