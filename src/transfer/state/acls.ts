/** Copies ACLs. No grant applies before the denials that limit it, and no change takes a permission from the mirror itself. */
import type { AclBinding } from '../../client/admin/admin-acls.ts'
import type { Client } from '../../client/client.ts'
import type { MirrorFinding } from '../../health/mirror-status.ts'
import { codeOf } from '../transfer-error.ts'
import { applyEach, byId, isRefusal, refused } from './follow.ts'
import type { Change, Refusals, Section } from './follow.ts'
import { concernsMirror, ownIdentity } from './own-identity.ts'
import type { Round } from './round.ts'
import { aclsSection } from './security-sections.ts'

type Acl = Required<AclBinding>

const EVERYONE = 'User:*'
/** The mirror uses no others. */
const USED_TYPES: readonly string[] = ['TOPIC', 'GROUP', 'CLUSTER']

export const acls: Section = {
  name: 'acls',
  permissions: 'DESCRIBE on the source cluster, and ALTER and DESCRIBE_CONFIGS on the target cluster',
  async run(round, reconcile) {
    const { signal } = round
    const source = await listAcls(round.source, signal)
    if (source === null) return []
    const target = await listAcls(round.target, signal)
    if (target === null) return source.size === 0 ? [] : [NO_AUTHORIZER]
    return reconcile<Acl>({
      ...{ section: 'acls', source, target, subjectOf },
      digestOf: () => '',
      screen: (changes) => screen(round, changes, [...target.values()]),
      async confirmGone(ids) {
        const again = await listAcls(round.source, signal)
        return ids.filter((id) => again?.has(id) === false)
      },
      apply: (changes) => apply(round, changes),
    })
  },
}

const NO_AUTHORIZER: MirrorFinding = {
  code: 'state-refused',
  severity: 'error',
  subject: 'acls',
  message: "Cannot copy the source's ACLs: the target has no authorizer",
  remedy: 'Set authorizer.class.name on the target, or pass --skip acls',
}

/** @returns Null if the cluster has no authorizer. */
async function listAcls(client: Client, signal: AbortSignal): Promise<Map<string, Acl> | null> {
  try {
    return byId(await client.admin().describeAcls({}, { signal }), (acl) => JSON.stringify(acl))
  } catch (error) {
    if (codeOf(error) === 'SECURITY_DISABLED') return null
    throw error
  }
}

function subjectOf({
  permission,
  principal,
  operation,
  resourceType,
  resourceName,
  patternType,
  host,
}: Acl): string {
  const resource = `${patternType === 'PREFIXED' ? 'prefix ' : ''}${JSON.stringify(resourceName)}`
  return `ACL ${permission} ${principal} ${operation} on ${resourceType} ${resource}${host === '*' ? '' : ` from ${host}`}`
}

async function screen(
  round: Round,
  changes: readonly Change<Acl>[],
  existing: readonly Acl[],
): Promise<Refusals> {
  const { user, clientHost } = await ownIdentity(round)
  const self = `User:${user}`
  const { superUsers, isOpenWithoutAcls } = await readAuthorizer(round)
  const refusals: Refusals = new Map()
  if (superUsers.includes(self)) return refusals
  const applies = ({ principal, host, resourceType }: Acl): boolean =>
    [self, EVERYONE].includes(principal) &&
    ['*', clientHost].includes(host) &&
    USED_TYPES.includes(resourceType)
  // They are never removed, so they can be relied on.
  const own = existing.filter((acl) => acl.principal === self && acl.permission === 'ALLOW' && applies(acl))
  const isGranted = (acl: Acl, operation: Acl['operation']): boolean =>
    own.some((grant) => ['ALL', operation].includes(grant.operation) && covers(grant, acl))
  const withheldDenials: Acl[] = []
  for (const { id, from, to } of changes) {
    const acl = (to ?? from)!
    const takesAway = applies(acl) && acl.permission === (to === null ? 'ALLOW' : 'DENY')
    if (takesAway && acl.principal === self) refusals.set(id, concernsMirror(subjectOf(acl)))
    else if (
      to === null
        ? takesAway && !isGranted(acl, acl.operation)
        : // The first ACL on a resource ends its being open to everyone.
          takesAway || (isOpenWithoutAcls && USED_TYPES.includes(acl.resourceType) && !isGranted(acl, 'ALL'))
    ) {
      refusals.set(id, locksOut(acl, self))
      if (to?.permission === 'DENY') withheldDenials.push(to)
    }
  }
  for (const [id, finding] of withhold(changes, withheldDenials))
    if (!refusals.has(id)) refusals.set(id, finding)
  return refusals
}

/** If the settings cannot be read, the worst is assumed. */
async function readAuthorizer({
  target,
  signal,
}: Round): Promise<{ readonly superUsers: readonly string[]; readonly isOpenWithoutAcls: boolean }> {
  const admin = target.admin()
  const keys = ['super.users', 'allow.everyone.if.no.acl.found']
  const { brokers } = await admin.describeCluster({ signal })
  const [described] = await admin
    .describeConfigs([{ type: 'broker', name: String(brokers[0]!.id) }], { keys, signal })
    .catch((error: unknown) => {
      if (codeOf(error) === 'CLUSTER_AUTHORIZATION_FAILED') return []
      throw error
    })
  const [superUsers, isOpen] = keys.map((key) => described?.configs.find(({ name }) => name === key)?.value)
  return {
    superUsers: (superUsers ?? '').split(';').map((name) => name.trim()),
    isOpenWithoutAcls: isOpen !== 'false',
  }
}

function locksOut(acl: Acl, self: string): MirrorFinding {
  const subject = subjectOf(acl)
  return {
    code: 'state-locks-out',
    severity: 'error',
    subject,
    message: `Cannot follow ${subject}: the change could take a permission from the mirror's own user on the target`,
    remedy: `Add ${self} to super.users on the target${acl.permission === 'ALLOW' ? `, or allow it ALL on every ${acl.resourceType}` : ''}`,
  }
}

/** The changes that would allow what one of the missing `denials` forbids. */
function withhold(changes: readonly Change<Acl>[], denials: readonly Acl[]): Refusals {
  const refusals: Refusals = new Map()
  for (const change of changes.filter(widens)) {
    const acl = (change.to ?? change.from)!
    const denial = denials.find(
      (one) =>
        (covers(one, acl) || covers(acl, one)) &&
        (one.principal === acl.principal || [one.principal, acl.principal].includes(EVERYONE)),
    )
    if (denial !== undefined)
      refusals.set(
        change.id,
        refused(subjectOf(acl), `${subjectOf(acl)} waits for ${subjectOf(denial)}, which limits it`),
      )
  }
  return refusals
}

function widens({ from, to }: Change<Acl>): boolean {
  return to?.permission === 'ALLOW' || from?.permission === 'DENY'
}

/** Whether every resource of `inner` is one of `outer`. */
function covers(outer: Acl, inner: Acl): boolean {
  if (outer.resourceType !== inner.resourceType) return false
  if (outer.resourceType === 'CLUSTER') return true
  if (outer.patternType === 'PREFIXED') return inner.resourceName.startsWith(outer.resourceName)
  return (
    outer.resourceName === '*' ||
    (inner.patternType === 'LITERAL' && inner.resourceName === outer.resourceName)
  )
}

async function apply(round: Round, changes: readonly Change<Acl>[]): Promise<Refusals> {
  const narrowing = changes.filter((change) => !widens(change))
  const failed = await write(round, narrowing)
  const withheld = withhold(
    changes,
    narrowing.flatMap(({ id, to }) => (failed.has(id) ? (to ?? []) : [])),
  )
  const widening = changes.filter((change) => widens(change) && !withheld.has(change.id))
  return new Map([...failed, ...withheld, ...(await write(round, widening))])
}

async function write({ target, signal }: Round, changes: readonly Change<Acl>[]): Promise<Refusals> {
  const create = (some: readonly Change<Acl>[]): Promise<void> =>
    aclsSection.restore(
      target,
      some.flatMap(({ to }) => to ?? []),
      { signal },
    )
  const rest = await create(changes).then(
    () => changes.filter(({ to }) => to === null),
    (error: unknown) => {
      if (isRefusal(error)) return changes
      throw error
    },
  )
  return applyEach({ subjectOf }, rest, (change) =>
    change.from === null ? create([change]) : target.admin().deleteAcls([change.from], { signal }),
  )
}
