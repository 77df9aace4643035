/** Copies the permanent keys of a Millrace source. Leases, locks and keys with a TTL belong to running processes, and are listed. */
import { mapConcurrently } from '../../base/map-concurrently.ts'
import { MIRROR_KEY_PREFIX } from '../../base/mirror-keys.ts'
import { REVISION_MARGIN } from '../../base/revision-margin.ts'
import type { Client } from '../../client/client.ts'
import type { KeyEntry } from '../../client/keys/key-types.ts'
import type { MirrorFinding } from '../../health/mirror-status.ts'
import { KEYS_TOPIC } from '../../metadata/topic-name.ts'
import { KEY_RESOURCE_PREFIX } from '../../protocol/key-limits.ts'
import { hasKeyStore } from '../cluster-queries.ts'
import { counted, someNames } from '../reporter.ts'
import { codeOf } from '../transfer-error.ts'
import { applyEach, byId, notCopied, refused } from './follow.ts'
import type { Reconcile, Section } from './follow.ts'
import { findContinuation, guessContinuation, storeContinuation } from './issued-numbers.ts'
import type { Series } from './issued-numbers.ts'
import { isPermanent } from './key-section.ts'
import { LastPass } from './last-pass.ts'
import { digestOf } from './ledger.ts'
import type { Round } from './round.ts'

type Entry = KeyEntry<Buffer>

const REVISIONS: Series = { section: 'keys', step: REVISION_MARGIN, max: 2 ** 52 }
/** They share a commit. */
const CALLS_AT_ONCE = 64
/** What an unchanged store may cost in each round, on average. */
const BYTES_PER_ROUND = 64 * 1024
const ENTRY_BYTES = 50

export function keySection(): Section {
  const last = new LastPass()
  return {
    name: 'keys',
    permissions: `READ on the topic prefix ${KEY_RESOURCE_PREFIX} and DESCRIBE on ${KEYS_TOPIC} in both clusters, and WRITE on that prefix and ALTER on the cluster in the target`,
    async run(round, reconcile, isCopy) {
      if (!round.isSourceMillrace) return []
      const { source, signal } = round
      const [mayDescribe, mayReadAll] = await source.admin().checkPermissions(
        [
          { operation: 'DESCRIBE', resourceType: 'TOPIC', resourceName: KEYS_TOPIC },
          { operation: 'READ', resourceType: 'TOPIC', resourceName: KEY_RESOURCE_PREFIX },
        ],
        { signal },
      )
      if (mayDescribe !== true) return [DENIED]
      const revision = await findRevision(source, signal)
      if (isCopy) await storeContinuation(round, REVISIONS, revision ?? 0)
      const skipped = isCopy ? last.skip(String(revision)) : null
      if (skipped !== null) return skipped
      const { findings, bytes } = await pass(round, reconcile, revision)
      if (mayReadAll !== true && revision !== null) findings.unshift(DENIED)
      if (isCopy) last.store(String(revision), findings, bytes / BYTES_PER_ROUND)
      return findings
    },
    async beforeOpening(round) {
      const { source, target, isSourceMillrace, signal } = round
      const issued = source !== null && isSourceMillrace ? await findRevision(source, signal) : null
      let revision = await (issued === null
        ? findContinuation(round, REVISIONS)
        : storeContinuation(round, REVISIONS, issued))
      if (isSourceMillrace)
        revision ??= await guessContinuation(round, REVISIONS, (await findRevision(target, signal)) ?? 0)
      if (revision !== null) await target.keys().raiseRevision(revision, { signal })
    },
  }
}

const DENIED: MirrorFinding = {
  code: 'state-denied',
  severity: 'error',
  subject: 'keys',
  message: "Cannot copy all keys: the mirror's user may not read all of them on the source",
  remedy: `Grant it READ on the topic prefix ${KEY_RESOURCE_PREFIX} and DESCRIBE on ${KEYS_TOPIC} there, or pass --skip keys`,
}

/** @returns Null if the cluster has no key store yet. Reading it would create one. */
async function findRevision(client: Client, signal: AbortSignal): Promise<number | null> {
  if (!(await hasKeyStore(client, { signal }))) return null
  return (await client.keys().list(`${MIRROR_KEY_PREFIX}none/`, { signal })).revision
}

async function pass(
  round: Round,
  reconcile: Reconcile,
  revision: number | null,
): Promise<{ readonly findings: MirrorFinding[]; readonly bytes: number }> {
  const { signal } = round
  const list = async (client: Client): Promise<Entry[]> =>
    (await client.keys().list('', { signal })).entries.filter(({ key }) => !key.startsWith(MIRROR_KEY_PREFIX))
  const [originals, copies, locks] = await Promise.all([
    revision === null ? [] : list(round.source),
    list(round.target),
    revision === null ? [] : round.source.keys().listLocks('', { signal }),
  ])
  const source = byId(originals.filter(isPermanent), ({ key }) => key)
  const findings = await reconcile<Entry>({
    ...{ section: 'keys', source, subjectOf },
    target: byId(
      copies.filter((entry) => isPermanent(entry) || source.has(entry.key)),
      ({ key }) => key,
    ),
    // A store that has lost its contents starts at 0, or at a multiple of the margin.
    isEmptyTrusted: revision !== null && revision % REVISION_MARGIN > 0,
    digestOf: (entry) => (isPermanent(entry) ? digestOf(entry.value) : 'temporary'),
    async confirmGone(keys) {
      if (revision === null) return []
      // A listing leaves out what the user may not read; a get says so.
      const gone = await mapConcurrently(keys, CALLS_AT_ONCE, (key) =>
        round.source
          .keys()
          .get(key, { signal })
          .then(
            (entry) => entry === null || !isPermanent(entry),
            (error: unknown) => {
              if (codeOf(error).endsWith('_AUTHORIZATION_FAILED')) return false
              throw error
            },
          ),
      )
      return keys.filter((_, index) => gone[index])
    },
    async apply(changes) {
      const overtaken: string[] = []
      const write = async ({ id: key, from, to }: (typeof changes)[number]): Promise<void> => {
        const change = to === null ? ({ key, delete: true } as const) : { key, value: to.value }
        const result = await round.target
          .keys()
          .compareAndSet([{ key, revision: from?.revision ?? 0 }], [change], { signal })
        if (!result.succeeded && !isSame(result.current, to)) overtaken.push(key)
      }
      const refusals = await applyEach({ subjectOf }, changes, write, CALLS_AT_ONCE)
      for (const key of overtaken)
        refusals.set(
          key,
          refused(subjectOf({ key }), `${subjectOf({ key })} was changed while it was copied`),
        )
      return refusals
    },
  })
  const lockNames = locks.map(({ name }) => name).filter((name) => !name.startsWith(MIRROR_KEY_PREFIX))
  const temporary = originals.filter((entry) => !isPermanent(entry)).map(({ key }) => key)
  const remedy = 'Applications create them again on the target after the switch'
  if (temporary.length > 0)
    findings.push(
      notCopied(
        'keys',
        `Not copying ${counted(temporary.length, 'key')} with a lease or a TTL: ${someNames(temporary)}`,
        remedy,
      ),
    )
  if (lockNames.length > 0)
    findings.push(
      notCopied('locks', `Not copying ${counted(lockNames.length, 'lock')}: ${someNames(lockNames)}`, remedy),
    )
  return {
    findings,
    bytes: originals.reduce((sum, { key, value }) => sum + ENTRY_BYTES + key.length + value.length, 0),
  }
}

function isSame(a: Entry | null, b: Entry | null): boolean {
  return a === null || b === null ? a === b : isPermanent(a) && a.value.equals(b.value)
}

function subjectOf({ key }: Pick<Entry, 'key'>): string {
  return `key ${JSON.stringify(key)}`
}
