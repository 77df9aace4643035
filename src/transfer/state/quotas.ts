/** Copies client quotas. Before one that would apply to the mirror, it gives its own user and client ID a quota that never limits. */
import type { QuotaDescription, QuotaEntity, QuotaLimits } from '../../client/admin/admin-quotas.ts'
import type { ValidatingOptions } from '../../client/admin/admin-types.ts'
import type { Client } from '../../client/client.ts'
import type { MirrorFinding } from '../../health/mirror-status.ts'
import { counted, keptNote } from '../reporter.ts'
import { InvalidField, list, object, string } from './fields.ts'
import { applyEach, byId, notCopied } from './follow.ts'
import type { Reconcile } from './follow.ts'
import { digestOf } from './ledger.ts'
import { concernsMirror, ownIdentity } from './own-identity.ts'
import type { Round } from './round.ts'
import { applyChange, compareSaved, emptyIfAbsent, itemsOf, nullIfEmpty } from './state-kind.ts'
import type { FollowedKind } from './state-kind.ts'

const UNLIMITED: QuotaLimits = { producerByteRate: 1e15, consumerByteRate: 1e15, requestPercentage: 1e9 }
const NONE: QuotaLimits = { producerByteRate: null, consumerByteRate: null, requestPercentage: null }

export const quotaKind: FollowedKind<QuotaDescription, readonly QuotaDescription[]> = {
  name: 'quotas',
  list: (client, options) => client.admin().describeQuotas({}, options).catch(emptyIfAbsent),
  idOf,
  digestOf: (quota) => digestOf(limitsOf(quota)),
  subjectOf,
  async write(client, quotas, options) {
    for (const { user, clientId, ...limits } of quotas)
      await client.admin().alterQuotas({ user, clientId }, limits, options)
  },
  backup: {
    isSecurity: true,
    clusterOperation: 'ALTER_CONFIGS',
    save: (client, options) => quotaKind.list(client, options).then(nullIfEmpty),
    parse: (value, at) =>
      list(value, at, (item, path) => {
        const fields = object(item, path)
        const name = (key: string): string | null | undefined =>
          fields[key] === undefined || fields[key] === null
            ? fields[key]
            : string(fields[key], `${path}.${key}`)
        const limit = (key: string): number | null => {
          const found = fields[key]
          if (found === null || (typeof found === 'number' && found > 0)) return found
          throw new InvalidField(`${path}.${key}`, 'a positive number or null')
        }
        return {
          user: name('user'),
          clientId: name('clientId'),
          producerByteRate: limit('producerByteRate'),
          consumerByteRate: limit('consumerByteRate'),
          requestPercentage: limit('requestPercentage'),
        }
      }),
    describe: (saved) => counted(saved.length, 'quota'),
    check: (client, saved, options) => addQuotas(client, saved, { ...options, validateOnly: true }),
    findConflicts: async (client, saved, options) =>
      keptNote('quota', (await compareSaved(quotaKind, client, saved, options)).differing.map(idOf)),
    restore: addQuotas,
  },
  mirror: {
    permissions: 'DESCRIBE_CONFIGS on both clusters, and ALTER_CONFIGS on the target cluster',
    remove: (client, { user, clientId }, options) =>
      client.admin().alterQuotas({ user, clientId }, NONE, options),
    isUpToTarget: ({ from, to }, switched) =>
      to === null && (typeof from!.user !== 'string' || switched.hasPrincipal(`User:${from!.user}`)),
    open: () => ({ run }),
  },
}

async function addQuotas(
  client: Client,
  saved: readonly QuotaDescription[],
  options: ValidatingOptions,
): Promise<void> {
  await quotaKind.write(client, (await compareSaved(quotaKind, client, saved, options)).missing, options)
}

async function run(round: Round, reconcile: Reconcile): Promise<MirrorFinding[]> {
  const { signal } = round
  const admin = round.target.admin()
  const unsupported = new Set<string>()
  const list = async (client: Client): Promise<Map<string, QuotaDescription>> => {
    const all = await quotaKind.list(client, { signal })
    for (const quota of all) if (limitsOf(quota) === limitsOf(NONE)) unsupported.add(subjectOf(quota))
    // A mirror's exemption belongs to its own cluster.
    return byId(
      all.filter((quota) => ![NONE, UNLIMITED].map(limitsOf).includes(limitsOf(quota))),
      idOf,
    )
  }
  const [source, target] = await Promise.all([list(round.source), list(round.target)])
  const findings = await reconcile<QuotaDescription>({
    ...itemsOf(quotaKind, round, [...source.values()], [...target.values()]),
    async screen(changes) {
      const self = await ownIdentity(round)
      const own = changes.filter(({ id }) => id === idOf(self))
      return new Map(own.map(({ id }) => [id, concernsMirror(subjectOf(self))]))
    },
    async confirmGone(ids) {
      const again = await list(round.source)
      return ids.filter((id) => !again.has(id))
    },
    async apply(changes) {
      const { user, clientId } = await ownIdentity(round)
      const applies = (quota: QuotaEntity | null): boolean =>
        quota !== null && (quota.user ?? user) === user && (quota.clientId ?? clientId) === clientId
      // A removal can uncover a stricter default.
      if (changes.some(({ from, to }) => applies(to ?? from)) && !target.has(idOf({ user, clientId })))
        await admin.alterQuotas({ user, clientId }, UNLIMITED, { signal })
      return applyEach(quotaKind, changes, (change) => applyChange(quotaKind, round, change))
    },
  })
  const omitted = Array.from(unsupported, (subject) =>
    notCopied(
      subject,
      `Not copying ${subject}: Millrace has no quota of its kind`,
      'Check that nothing depends on it',
    ),
  )
  return [...findings, ...omitted]
}

function idOf({ user, clientId }: QuotaEntity): string {
  return JSON.stringify({ user, clientId })
}

function limitsOf({ producerByteRate, consumerByteRate, requestPercentage }: QuotaLimits): string {
  return [producerByteRate, consumerByteRate, requestPercentage].join()
}

function subjectOf({ user, clientId }: QuotaEntity): string {
  const part = (noun: string, name: string | null | undefined): string[] =>
    name === undefined ? [] : [name === null ? `the default ${noun}` : `${noun} ${JSON.stringify(name)}`]
  return `the quota of ${[...part('user', user), ...part('client ID', clientId)].join(' with ')}`
}
