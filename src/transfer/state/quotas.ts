/**
 * Copies client quotas. Before it copies a quota that would apply to the mirror, it gives the mirror's user and client ID an
 * unlimited quota.
 */
import type { AdminOptions, ValidatingOptions } from '../../client/admin/admin-types.ts'
import type { Client } from '../../client/client.ts'
import type { MirrorFinding } from '../../health/mirror-status.ts'
import { isMillrace } from '../cluster-queries.ts'
import { counted, keptNote } from '../reporter.ts'
import { list } from './fields.ts'
import { notCopied, type Reconcile } from './follow.ts'
import { digestOf } from './mirror-ledger.ts'
import { concernsMirror, ownIdentity } from './own-identity.ts'
import {
  limitsOf,
  listQuotas,
  parseQuota,
  withoutLaterRates,
  writeQuota,
  type Quota,
} from './quota-requests.ts'
import type { Round } from './round.ts'
import { compareSaved, emptyIfAbsent, itemsOf, nullIfEmpty, type FollowedKind } from './state-kind.ts'

const UNLIMITED: Quota = { producerByteRate: 1e15, consumerByteRate: 1e15, requestPercentage: 1e9 }
const NONE: Quota = {}

export const quotaKind: FollowedKind<Quota, readonly Quota[]> = {
  name: 'quotas',
  list: (client, options) => listQuotas(client, options).catch(emptyIfAbsent),
  idOf,
  digestOf: (quota) => digestOf(limitsOf(quota)),
  subjectOf,
  async write(client, quotas, options, replaced) {
    for (const quota of quotas) await writeQuota(client, quota, options, replaced)
  },
  backup: {
    isSecurity: true,
    save: (client, options) => quotaKind.list(client, options).then(nullIfEmpty),
    parse: (value, at) => list(value, at, parseQuota),
    describe: (saved) => counted(saved.length, 'quota'),
    check: (client, saved, options) => addQuotas(client, saved, { ...options, validateOnly: true }),
    async findConflicts(client, saved, options) {
      const { storable, cut } = await fitTo(client, saved, options)
      const { differing } = await compareSaved(quotaKind, client, storable, options)
      return [...keptNote('quota', differing.map(idOf)), ...cut.map(describeCut)]
    },
    restore: addQuotas,
  },
  mirror: {
    permissions: 'DESCRIBE_CONFIGS on both clusters, and ALTER_CONFIGS on the target cluster',
    remove: (client, quota, options) => writeQuota(client, entityOf(quota), options, quota),
    isUpToTarget: ({ from, to }, switched) =>
      from !== null &&
      removesLimit(from, to) &&
      (typeof from.user !== 'string' || switched.hasPrincipal(`User:${from.user}`)),
    isClusterWide: true,
    open: () => ({ run }),
  },
}

export function isMirrorExemption(quota: Quota): boolean {
  return limitsOf(quota) === limitsOf(UNLIMITED)
}

function removesLimit(from: Quota, to: Quota | null): boolean {
  const fields = Object.keys(from) as (keyof Quota)[]
  return (
    to === null || fields.some((field) => typeof from[field] === 'number' && typeof to[field] !== 'number')
  )
}

async function addQuotas(client: Client, saved: readonly Quota[], options: ValidatingOptions): Promise<void> {
  const { storable } = await fitTo(client, saved, options)
  await quotaKind.write(client, (await compareSaved(quotaKind, client, storable, options)).missing, options)
}

async function run(round: Round, reconcile: Reconcile): Promise<MirrorFinding[]> {
  const { signal } = round
  const [originals, copies] = await Promise.all([
    quotaKind.list(round.source, { signal }),
    quotaKind.list(round.target, { signal }),
  ])
  const { storable, cut } = await fitTo(round.target, originals, { signal })
  // Do not copy the unlimited quota that a mirror gave itself, because it applies only to its own cluster.
  const isFollowed = (quota: Quota): boolean => !isMirrorExemption(quota)
  const items = itemsOf(quotaKind, round, storable.filter(isFollowed), copies.filter(isFollowed))
  const findings = await reconcile<Quota>({
    ...items,
    async screen(changes) {
      const self = await ownIdentity(round)
      const own = changes.filter(({ id }) => id === idOf(self))
      return new Map(own.map(({ id }) => [id, concernsMirror(subjectOf(self))]))
    },
    async confirmGone(ids) {
      const listed = await fitTo(round.target, await quotaKind.list(round.source, { signal }), { signal })
      const again = new Set(listed.storable.filter(isFollowed).map(idOf))
      return ids.filter((id) => !again.has(id))
    },
    async apply(changes) {
      const { user, clientId } = await ownIdentity(round)
      const applies = (quota: Quota | null): boolean =>
        quota !== null &&
        quota.ip === undefined &&
        (quota.user ?? user) === user &&
        (quota.clientId ?? clientId) === clientId
      // Give the mirror's own user an unlimited quota before copying any change that would apply to it. That includes removals,
      // because they can expose a stricter default quota.
      if (changes.some(({ from, to }) => applies(to ?? from)) && !items.target.has(idOf({ user, clientId })))
        await writeQuota(round.target, { user, clientId, ...UNLIMITED }, { signal })
      return items.apply(changes)
    },
  })
  return [
    ...findings,
    ...cut.map((quota) =>
      notCopied(subjectOf(quota), describeCut(quota), 'Check that nothing depends on it'),
    ),
  ]
}

/** @returns What the target can store, and the quotas that lose a limit there. */
async function fitTo(
  target: Client,
  quotas: readonly Quota[],
  { signal }: AdminOptions,
): Promise<Record<'storable' | 'cut', Quota[]>> {
  const hasLimit = (quota: Quota): boolean => limitsOf(quota) !== limitsOf(NONE)
  const hasLater = (quota: Quota): boolean => limitsOf(withoutLaterRates(quota)) !== limitsOf(quota)
  const lacksLater =
    quotas.some(hasLater) && !(await isMillrace(target, 'Cannot copy the quotas', { signal }))
  return {
    storable: (lacksLater ? quotas.map(withoutLaterRates) : quotas).filter(hasLimit),
    cut: quotas.filter((quota) => !hasLimit(quota) || (lacksLater && hasLater(quota))),
  }
}

function describeCut(quota: Quota): string {
  return `Not copying a limit in ${subjectOf(quota)}: the target has no quota of its kind`
}

function entityOf({ user, clientId, ip }: Quota): Quota {
  return { user, clientId, ip }
}

function idOf(quota: Quota): string {
  return JSON.stringify(entityOf(quota))
}

function subjectOf({ user, clientId, ip }: Quota): string {
  const part = (noun: string, name: string | null | undefined): string[] =>
    name === undefined ? [] : [name === null ? `the default ${noun}` : `${noun} ${JSON.stringify(name)}`]
  return `the quota of ${[...part('user', user), ...part('client ID', clientId), ...part('IP address', ip)].join(' with ')}`
}
