/** What belongs to a selection of topics: their groups, schemas, schedules and ACLs. Pure. */
import {
  parseScheduleKey,
  scheduleKey,
  scheduleScopeOf,
  topicOfSchedule,
} from '../../queue-model/schedule-keys.ts'
import { findTopicOfSubject, SUBJECT_RESOURCE_PREFIX } from '../../base/subject-names.ts'
import { KEY_RESOURCE_PREFIX } from '../../protocol/key-limits.ts'
import { covers, EVERYONE, type Acl } from './acl-patterns.ts'

export interface TopicScope {
  readonly topics: ReadonlySet<string>
  /** The groups with a position in one of the topics, or with the name of one. */
  readonly groups: ReadonlySet<string>
}

export function scopeOf(
  topics: Iterable<string>,
  groups: readonly { readonly groupId: string; readonly offsets: readonly { readonly topic: string }[] }[],
): TopicScope {
  const names = new Set(topics)
  const readers = groups.filter(({ offsets }) => offsets.some(({ topic }) => names.has(topic)))
  return { topics: names, groups: new Set([...names, ...readers.map(({ groupId }) => groupId)]) }
}

/** A text that changes with the scope's topics. */
export function signOf(scope: TopicScope | undefined): string {
  return scope === undefined ? '*' : [...scope.topics].sort().join()
}

export function isScheduleOf({ topics }: TopicScope, key: string, value: Uint8Array): boolean {
  return topics.has(topicOfSchedule(key, value) ?? '')
}

/** The topic after which a subject is named, in any context. */
export function topicOfSubject(subject: string): string | null {
  return findTopicOfSubject(subject.replace(/^:[^:]*:/, ''))
}

/** The ACLs that apply to the topics or to what belongs to them, with every denial that limits one of those grants. */
export function selectAcls(acls: readonly Acl[], scope: TopicScope): Acl[] {
  const topicResources = [...scope.topics].flatMap((topic) => [
    topic,
    ...['key', 'value'].map((part) => `${SUBJECT_RESOURCE_PREFIX}${topic}-${part}`),
  ])
  // The groups include the topics' names.
  const scheduled = new Set(Array.from(scope.groups, scheduleScopeOf))
  for (const one of scheduled) topicResources.push(KEY_RESOURCE_PREFIX + scheduleKey(one, ''))
  const resources = new Map<Acl['resourceType'], ReadonlySet<string>>([
    ['TOPIC', new Set(topicResources)],
    ['GROUP', scope.groups],
  ])
  const applies = ({ resourceType, resourceName: name, patternType }: Acl): boolean => {
    const names = resources.get(resourceType)
    if (names === undefined || names.size === 0) return false
    if (
      name.startsWith(KEY_RESOURCE_PREFIX) &&
      scheduled.has(parseScheduleKey(name.slice(KEY_RESOURCE_PREFIX.length))?.topic ?? '')
    )
      return true
    if (patternType === 'LITERAL') return name === '*' || names.has(name)
    return [...names].some((one) => one.startsWith(name))
  }
  const own = new Set(acls.filter(applies))
  const grants = [...own].filter(({ permission }) => permission === 'ALLOW')
  const limits = (denial: Acl, grant: Acl): boolean =>
    (covers(grant, denial) || covers(denial, grant)) &&
    (grant.principal === denial.principal || [grant.principal, denial.principal].includes(EVERYONE))
  return acls.filter(
    (acl) => own.has(acl) || (acl.permission === 'DENY' && grants.some((grant) => limits(acl, grant))),
  )
}

/** Lists the parts that a selection of topics leaves out, to follow "leaves out". */
export function describeLeftOut(parts: readonly string[]): string {
  const isWhole = (name: string): boolean => name === 'users' || name === 'quotas'
  const narrowed = parts.filter((name) => !isWhole(name))
  const others = narrowed.length === 0 ? [] : [`the ${narrowed.join(', ')} that do not belong to its topics`]
  return [parts.filter(isWhole).join(', '), ...others].filter(Boolean).join(', and ')
}
