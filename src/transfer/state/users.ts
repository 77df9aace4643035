/** Copies SCRAM credentials from Millrace. Kafka does not export them, so its users are only listed. */
import type { Client } from '../../client/client.ts'
import type { MirrorFinding } from '../../health/mirror-status.ts'
import { counted, someNames } from '../reporter.ts'
import { codeOf } from '../transfer-error.ts'
import { applyEach, byId, conflict, notCopied } from './follow.ts'
import type { Refusals, Section } from './follow.ts'
import { digestOf } from './ledger.ts'
import { concernsMirror, ownIdentity } from './own-identity.ts'
import type { Round } from './round.ts'
import { importCredentials, usersSection } from './security-sections.ts'
import type { SavedCredential } from './security-sections.ts'

export const users: Section = {
  name: 'users',
  permissions: 'ALTER on both clusters (DESCRIBE on a Kafka source)',
  async run(round, reconcile) {
    if (!round.isSourceMillrace) return listMissing(round)
    const { signal } = round
    const list = async (client: Client): Promise<Map<string, SavedCredential>> =>
      byId(
        (await usersSection.save(client, { signal })) ?? [],
        ({ name, mechanism }) => `${mechanism} ${name}`,
      )
    const [source, target] = await Promise.all([list(round.source), list(round.target)])
    const findings = await reconcile<SavedCredential>({
      ...{ section: 'users', source, target, subjectOf },
      digestOf: (credential) => digestOf(JSON.stringify(credential)),
      async screen(changes, isCopied) {
        const { user } = await ownIdentity(round)
        // A user with a password of its own on the target must not get a second one through the other mechanism.
        const foreign = new Set([...target].filter(([id]) => !isCopied(id)).map(([, { name }]) => name))
        const refusals: Refusals = new Map()
        for (const change of changes) {
          const credential = (change.to ?? change.from)!
          const isOwn = credential.name === user && (change.from !== null || foreign.has(user))
          if (isOwn) refusals.set(change.id, concernsMirror(subjectOf(credential)))
          else if (change.from === null && foreign.has(credential.name))
            refusals.set(change.id, conflict({ subjectOf }, change))
        }
        return refusals
      },
      async confirmGone(ids) {
        const again = await list(round.source)
        return ids.filter((id) => !again.has(id))
      },
      apply: (changes) =>
        applyEach({ subjectOf }, changes, ({ from, to }) =>
          to === null
            ? round.target.admin().deleteUser(from!.name, { mechanism: from!.mechanism, signal })
            : importCredentials(round.target, [to], { signal }),
        ),
    })
    // A user has a credential for each mechanism.
    return [...byId(findings, ({ message }) => message).values()]
  },
}

function subjectOf({ name }: SavedCredential): string {
  return `user ${JSON.stringify(name)}`
}

async function listMissing({ source, target, signal }: Round): Promise<MirrorFinding[]> {
  const namesOf = async (client: Client): Promise<string[]> =>
    (await client.admin().listUsers({ signal })).map(({ name }) => name)
  const names = await namesOf(source).catch((error: unknown) => {
    if (['CLIENT_UNSUPPORTED_BY_BROKER', 'UNSUPPORTED_VERSION'].includes(codeOf(error))) return []
    throw error
  })
  const existing = new Set(names.length === 0 ? [] : await namesOf(target))
  const missing = names.filter((name) => !existing.has(name))
  if (missing.length === 0) return []
  const message = `Cannot copy ${counted(missing.length, 'SCRAM user')}, because Kafka does not export credentials: ${someNames(missing)}`
  return [
    notCopied('users', message, 'Create each on the target with `millrace user set NAME` before the switch'),
  ]
}
