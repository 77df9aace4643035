/** Copies a schema registry with its IDs, versions and settings: that of a Millrace source, or a Confluent-compatible one. */
import { findTopicOfSubject } from '../../base/subject-names.ts'
import { ClientError } from '../../client/client-error.ts'
import type { Client } from '../../client/client.ts'
import { SchemaRegistryError } from '../../client/schemas/schema-registry-error.ts'
import type { SchemaRegistry } from '../../client/schemas/schema-registry.ts'
import type { SchemaExport } from '../../client/schemas/schema-types.ts'
import type { MirrorFinding } from '../../health/mirror-status.ts'
import { SCHEMAS_TOPIC } from '../../metadata/topic-name.ts'
import { versionIdOf } from '../../schemas/core/used-schemas.ts'
import { someNames } from '../reporter.ts'
import { TransferError } from '../transfer-error.ts'
import { byId, notCopied } from './follow.ts'
import type { Reconcile } from './follow.ts'
import { findContinuation, guessContinuation, storeContinuation } from './issued-numbers.ts'
import type { Series } from './issued-numbers.ts'
import { LastPass } from './last-pass.ts'
import { digestOf } from './ledger.ts'
import type { Round } from './round.ts'
import { lacksRegistry, schemaSection } from './schema-section.ts'
import { settingItems } from './schema-settings.ts'
import { describeVersion, findOrNull, versionItems } from './schema-versions.ts'
import type { RegistryPair, Version } from './schema-versions.ts'
import type { FollowedKind, Follower, FollowOptions } from './state-kind.ts'

const IDS: Series = { section: 'schemas', step: 100_000, max: 2 ** 31 - 1 }
/** What an unchanged registry without a log to watch may cost in each round, on average. */
const REQUESTS_PER_ROUND = 50
const REQUESTS_PER_SUBJECT = 4
/** The other parts wait meanwhile. */
const CREATION_TIMEOUT_MS = 5000

export const schemaKind: FollowedKind<Version, SchemaExport> = {
  name: 'schemas',
  list: async (client, options) => (await schemaSection.save(client, options))?.versions ?? [],
  idOf: versionIdOf,
  digestOf: ({ id, isOther }) => (isOther === true ? 'other' : String(id)),
  subjectOf: describeVersion,
  write: (client, versions, options) =>
    client.schemas().import({ highestId: 0, settings: {}, subjects: [], versions }, options),
  backup: schemaSection,
  mirror: {
    permissions:
      'DESCRIBE on all topics of the source; and ALTER on the cluster, and ALL on all topics, in the target',
    remove: (client, { subject, version }, options) =>
      client.schemas().delete(subject, { ...options, version }),
    isUpToTarget: ({ from, to }, switched) => switched.decidesOnSubject((to ?? from)!.subject, from !== null),
    open: openFollower,
  },
}

function openFollower({ registry: remote }: FollowOptions): Follower {
  const last = new LastPass()
  let highestId = 0
  /** The subjects with a version that the last copy could not bring. */
  let incomplete: readonly string[] = []
  const open = (source: Client): SchemaRegistry => source.schemas(remote ?? undefined)
  return {
    precedesRecords: true,
    async run(round, reconcile, isCopy) {
      if (remote === null && !round.isSourceMillrace) return []
      const registry = open(round.source)
      const sign = !isCopy
        ? null
        : remote === null
          ? await readLogEnds(round)
          : await probe(registry, highestId, round.signal)
      const skipped = isCopy ? last.skip(sign) : null
      if (skipped !== null) {
        checkCut(round, incomplete)
        return skipped
      }
      const unread = new Map<string, ClientError>()
      const contents = await registry
        .export({
          signal: round.signal,
          onError: (subject, error) => unread.set(subject, error),
        })
        .catch((error: unknown) => {
          if (remote === null && lacksRegistry(error)) return null
          throw error
        })
      if (contents === null) return []
      const failure = [...unread.values()].find(({ retriable }) => retriable)
      if (round.cutTopics !== undefined && failure !== undefined) throw failure
      highestId = contents.highestId
      if (isCopy) await storeContinuation(round, IDS, highestId)
      // What was copied from one registry says nothing about another.
      const suffix =
        remote === null ? '' : `@${digestOf(remote.url.replace(/\/\/[^/]*@/, '//').replace(/\/+$/, ''))}`
      const from = { round, registry, contents, unread: new Set(unread.keys()), suffix }
      const passed = await pass(from, reconcile, isCopy)
      if (isCopy) incomplete = [...new Set([...unread.keys(), ...passed.incomplete])]
      const findings = [
        ...Array.from(unread, ([subject, error]) => unreadable(subject, error)),
        ...passed.findings,
        ...listOmitted(contents),
      ]
      if (isCopy && highestId === 0 && round.cutTopics === undefined) await createRegistry(round)
      const requestCount = contents.versions.length + REQUESTS_PER_SUBJECT * contents.subjects.length
      if (isCopy && failure === undefined)
        last.store(sign, findings, remote === null ? Infinity : requestCount / REQUESTS_PER_ROUND)
      checkCut(round, incomplete)
      return findings
    },
    async beforeOpening(round) {
      const { source, target, signal } = round
      const isCopied = remote !== null || round.isSourceMillrace
      let id = await findContinuation(round, IDS)
      // Another registry tells its highest ID only through an export, which the last copy has made.
      if (source !== null && isCopied && (remote === null || id === null))
        id = await storeContinuation(round, IDS, await readHighestId(open(source), remote === null, signal))
      if (isCopied)
        id ??= await guessContinuation(round, IDS, await readHighestId(target.schemas(), true, signal))
      if (id !== null)
        await target.schemas().import({ highestId: id, settings: {}, subjects: [], versions: [] }, { signal })
    },
  }
}

/** A subject that is named after no topic may describe the records of any. */
function checkCut({ cutTopics }: Round, incomplete: readonly string[]): void {
  if (cutTopics === undefined) return
  const needed = incomplete.filter((subject) => {
    const topic = findTopicOfSubject(subject.replace(/^:[^:]*:/, ''))
    return topic === null || cutTopics.has(topic)
  })
  if (needed.length > 0)
    throw new TransferError(
      'failed',
      `The target lacks versions of ${someNames(needed)}. Resolve their findings, or pass --skip schemas`,
    )
}

/** A failover writes to the target's registry, whose topic cannot be created while a broker is down. A reserved ID can still be imported. */
async function createRegistry({ target, signal }: Round): Promise<void> {
  await target
    .schemas()
    .import(
      { highestId: 1, settings: {}, subjects: [], versions: [] },
      { signal, timeoutMs: CREATION_TIMEOUT_MS },
    )
}

async function pass(
  from: Omit<RegistryPair, 'copy'>,
  reconcile: Reconcile,
  isCopy: boolean,
): Promise<{ readonly findings: MirrorFinding[]; readonly incomplete: string[] }> {
  const { target, signal } = from.round
  const read = async (): Promise<RegistryPair> => ({
    ...from,
    copy: await target.schemas().export({ signal }),
  })
  const pair = await read()
  const versions = await versionItems(schemaKind, pair)
  let isChanged = false as boolean
  const findings = await reconcile({
    ...versions,
    apply(changes) {
      isChanged = true
      return versions.apply(changes)
    },
  })
  const after = isCopy && isChanged ? await read() : pair
  const copies = byId(after.copy.versions, versionIdOf)
  const incomplete = [...versions.source]
    .filter(([place, { id }]) => copies.get(place)?.id !== id || versions.target.get(place)?.isOther === true)
    .map(([, { subject }]) => subject)
  return { findings: [...findings, ...(await reconcile(settingItems(after)))], incomplete }
}

/** Every change of a Millrace registry is a record in its topic. @returns Null if that topic is missing or hidden. */
async function readLogEnds({ source, target, signal }: Round): Promise<string | null> {
  const ends = [source, target].map(async (client) => {
    try {
      // The client would wait seconds for a missing topic, while a switch has the source read-only.
      const topics = await client.admin().listTopics({ signal, includeInternal: true })
      if (!topics.some(({ name }) => name === SCHEMAS_TOPIC)) return null
      const [end] = await client
        .admin()
        .listOffsets([{ topic: SCHEMAS_TOPIC, partition: 0, at: 'latest' }], { signal })
      return String(end!.offset)
    } catch (error) {
      if (!(error instanceof ClientError) || signal.aborted) throw error
      return null
    }
  })
  const found = await Promise.all(ends)
  return found.includes(null) ? null : found.join()
}

/** Sees new subjects and the next ID. Deletions, settings and IDs after a gap wait for the next comparison. */
async function probe(
  registry: SchemaRegistry,
  highestId: number,
  signal: AbortSignal,
): Promise<string | null> {
  const subjects = await registry.listSubjects({ signal })
  const next = await findOrNull(registry.getSchema(Math.min(highestId + 1, IDS.max), { signal })).catch(
    (error: unknown) => {
      if (error instanceof SchemaRegistryError && !error.retriable) return null
      throw error
    },
  )
  return next === null ? digestOf(JSON.stringify(subjects)) : null
}

function unreadable(subject: string, error: ClientError): MirrorFinding {
  return {
    code: 'state-unreadable',
    severity: 'error',
    subject: `subject ${JSON.stringify(subject)}`,
    message: `On the source: ${error.message}`,
    remedy: "Check the source's registry and the mirror's permissions there",
  }
}

function listOmitted({ omittedSettings, subjects }: SchemaExport): MirrorFinding[] {
  const names = new Set(
    [omittedSettings, ...subjects.map((one) => one.omittedSettings)].flatMap((one) => one ?? []),
  )
  if (names.size === 0) return []
  const message = `Not copying registry settings that Millrace does not support: ${[...names].join(', ')}`
  return [notCopied('schemas', message, 'Check that no application depends on them')]
}

async function readHighestId(
  registry: SchemaRegistry,
  isMillrace: boolean,
  signal: AbortSignal,
): Promise<number> {
  // No subject has this prefix. A subject that cannot be read is a finding of the copy.
  const options = { signal, onError: () => undefined, prefix: isMillrace ? '\0' : '' }
  try {
    return (await registry.export(options)).highestId
  } catch (error) {
    if (isMillrace && lacksRegistry(error)) return 0
    throw error
  }
}
