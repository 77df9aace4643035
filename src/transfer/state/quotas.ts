/** Copies client quotas. Before one that would apply to the mirror, it gives its own user and client ID a quota that never limits. */
import type { QuotaDescription, QuotaEntity, QuotaLimits } from '../../client/admin/admin-quotas.ts'
import type { Client } from '../../client/client.ts'
import { applyEach, byId, notCopied } from './follow.ts'
import type { Section } from './follow.ts'
import { digestOf } from './ledger.ts'
import { concernsMirror, ownIdentity } from './own-identity.ts'

const UNLIMITED: QuotaLimits = { producerByteRate: 1e15, consumerByteRate: 1e15, requestPercentage: 1e9 }
const NONE: QuotaLimits = { producerByteRate: null, consumerByteRate: null, requestPercentage: null }

export const quotas: Section = {
  name: 'quotas',
  permissions: 'DESCRIBE_CONFIGS on both clusters, and ALTER_CONFIGS on the target cluster',
  async run(round, reconcile) {
    const { signal } = round
    const admin = round.target.admin()
    const unsupported = new Set<string>()
    const list = async (client: Client): Promise<Map<string, QuotaDescription>> => {
      const all = await client.admin().describeQuotas({}, { signal })
      for (const quota of all) if (limitsOf(quota) === limitsOf(NONE)) unsupported.add(subjectOf(quota))
      // A mirror's exemption belongs to its own cluster.
      return byId(
        all.filter((quota) => ![NONE, UNLIMITED].map(limitsOf).includes(limitsOf(quota))),
        idOf,
      )
    }
    const [source, target] = await Promise.all([list(round.source), list(round.target)])
    const findings = await reconcile<QuotaDescription>({
      ...{ section: 'quotas', source, target, subjectOf },
      digestOf: (quota) => digestOf(limitsOf(quota)),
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
        return applyEach({ subjectOf }, changes, ({ from, to }) => {
          const { user: name, clientId: id, ...limits } = (to ?? from)!
          return admin.alterQuotas({ user: name, clientId: id }, to === null ? NONE : limits, { signal })
        })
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
  },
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
