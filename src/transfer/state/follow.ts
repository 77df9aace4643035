/**
 * Makes the target's items of one kind follow the source's, by comparing both with the ledger.
 *
 * Invariants:
 * - An item is overwritten or removed only if its value on the target is in the ledger: the mirror wrote it, or it was once equal
 *   on both sides.
 * - The ledger has a value before the target does, so a crash in between cannot turn a copy into the target's own item.
 * - An item is removed only if a second request to the source confirms that it is gone.
 */
import { mapConcurrently } from '../../base/map-concurrently.ts'
import { ClientError } from '../../client/client-error.ts'
import type { MirrorFinding } from '../../health/mirror-status.ts'
import { codeOf } from '../transfer-error.ts'
import { Ledger } from './ledger.ts'
import type { OpeningRound, Round } from './round.ts'

export interface Change<Item> {
  readonly id: string
  /** On the target. */
  readonly from: Item | null
  /** On the source. */
  readonly to: Item | null
}

/** The changes that were not applied, by ID. */
export type Refusals = Map<string, MirrorFinding>

/** Both sides' items of one kind, as read in one round. */
export interface Items<Item> {
  /** Names the ledger. */
  readonly section: string
  readonly source: ReadonlyMap<string, Item>
  readonly target: ReadonlyMap<string, Item>
  /** Items that could not be read on one side are left out of both. */
  readonly isPartial?: boolean
  /** An empty `source` is known to be the result of deletions. */
  readonly isEmptyTrusted?: boolean
  /** Such as `user "alice"`. */
  subjectOf(item: Item): string
  digestOf(item: Item): string
  /** For items whose digest does not cover their state. */
  isCurrent?(from: Item, to: Item | null): boolean
  /** Holds back differences, before they are checked for conflicts. @param isCopied - Whether the target's item is the mirror's. */
  screen?(changes: readonly Change<Item>[], isCopied: (id: string) => boolean): Promise<Refusals>
  /** Asks the source again. @returns Those that are gone. */
  confirmGone(ids: readonly string[]): Promise<readonly string[]>
  apply(changes: readonly Change<Item>[]): Promise<Refusals>
}

/** `follow` for a round that copies, `compare` for one that writes nothing. */
export type Reconcile = <Item>(items: Items<Item>) => Promise<MirrorFinding[]>

export interface Section {
  readonly name: string
  /** Completes "Grant the mirror's user …". */
  readonly permissions: string
  run(round: Round, reconcile: Reconcile, isCopy: boolean): Promise<MirrorFinding[]>
  beforeOpening?(round: OpeningRound): Promise<void>
}

const CHANGES_AT_ONCE = 32
/** Of one section in one round. The rest is counted. */
const FINDINGS_MAX = 100

/** @param inherited - The sections whose opposite ledger this process has looked for. */
export async function follow<Item>(
  round: Round,
  items: Items<Item>,
  inherited: Set<string>,
): Promise<MirrorFinding[]> {
  const { section, source, target } = items
  const ledger = await Ledger.read(round, section)
  if (!inherited.has(section)) await ledger.inherit()
  for (const [id, item] of source) {
    const [copy, digest] = [target.get(id), items.digestOf(item)]
    if (copy !== undefined && items.digestOf(copy) === digest) ledger.set(id, [digest])
  }
  if (items.isPartial !== true) ledger.keepOnly([...source.keys(), ...target.keys()])
  const isCopied = (id: string): boolean =>
    ledger.find(id)?.includes(items.digestOf(target.get(id)!)) === true
  const differing = differences(items).filter(({ id, to }) => to !== null || ledger.find(id) !== undefined)
  const refusals =
    (differing.length > 0 ? await items.screen?.(differing, isCopied) : null) ??
    new Map<string, MirrorFinding>()
  for (const change of differing)
    if (!refusals.has(change.id) && change.from !== null && !isCopied(change.id))
      refusals.set(change.id, conflict(items, change))
  const allowed = differing.filter(({ id }) => !refusals.has(id))
  const gone = await confirmRemovals(items, allowed, refusals)
  const changes = allowed.filter(({ id, to }) => to !== null || gone.has(id))

  const digestsOf = (...values: (Item | null)[]): string[] =>
    values.flatMap((value) => (value === null ? [] : items.digestOf(value)))
  for (const { id, from, to } of changes) ledger.set(id, digestsOf(from, to))
  await ledger.save()
  inherited.add(section)
  const failures = changes.length === 0 ? new Map<string, MirrorFinding>() : await items.apply(changes)
  for (const { id, to } of changes.filter((change) => !failures.has(change.id)))
    if (to !== null) ledger.set(id, digestsOf(to))
    // An item that is only marked as deleted is still the mirror's.
    else if (items.isCurrent === undefined) ledger.delete(id)
  await ledger.save()
  return bounded(section, [...new Set([...refusals.values(), ...failures.values()])])
}

export async function compare<Item>(round: Round, items: Items<Item>): Promise<MirrorFinding[]> {
  const ledger = await Ledger.read(round, items.section)
  const differing = differences(items)
  if (differing.length > 0) await ledger.inherit()
  const isCopied = (id: string): boolean => {
    const [original, digest] = [items.source.get(id), items.digestOf(items.target.get(id)!)]
    return (
      (original !== undefined && items.digestOf(original) === digest) ||
      ledger.find(id)?.includes(digest) === true
    )
  }
  const followed = differing.filter(({ id, to }) => to !== null || ledger.find(id) !== undefined)
  const screened = await (followed.length === 0 ? null : items.screen?.(followed, isCopied))?.catch(
    (error: unknown) => {
      // A user who may only read then sees what the mirror leaves out on purpose as a difference.
      if (codeOf(error).endsWith('_AUTHORIZATION_FAILED')) return null
      throw error
    },
  )
  const findings = differing.map(({ id, from, to }): MirrorFinding => {
    if (screened?.get(id)?.severity === 'note' || screened?.get(id)?.code === 'state-conflict')
      return screened.get(id)!
    const subject = items.subjectOf((to ?? from)!)
    if (to === null && ledger.find(id) === undefined) {
      const message = `Only the target has ${subject}`
      return {
        code: 'state-only-on-target',
        severity: 'note',
        subject,
        message,
        remedy: 'Remove it there if it is not wanted',
      }
    }
    if (from !== null && !isCopied(id)) return conflict(items, { id, from, to })
    const message =
      from === null
        ? `The target lacks ${subject}`
        : to === null
          ? `The target still has ${subject}, which the source has removed`
          : `The target has another value of ${subject}`
    const remedy = "Wait for the mirror's next round. If it still differs, see `millrace mirror status`"
    return { code: 'state-differs', severity: 'error', subject, message, remedy }
  })
  return bounded(items.section, findings)
}

/** Applies changes one by one, so that a refused one stops no other. Other failures end the round. */
export async function applyEach<Item>(
  items: Pick<Items<Item>, 'subjectOf'>,
  changes: readonly Change<Item>[],
  apply: (change: Change<Item>) => Promise<unknown>,
  countMax: number = CHANGES_AT_ONCE,
): Promise<Refusals> {
  const refusals: Refusals = new Map()
  await mapConcurrently(changes, countMax, (change) =>
    apply(change).catch((error: unknown) => {
      if (!isRefusal(error)) throw error
      refusals.set(change.id, refused(items.subjectOf((change.to ?? change.from)!), error.message))
    }),
  )
  return refusals
}

export function isRefusal(error: unknown): error is ClientError {
  return (
    error instanceof ClientError &&
    !error.retriable &&
    !['CLIENT_ABORTED', 'CLIENT_CLOSED', 'CLUSTER_AUTHORIZATION_FAILED'].includes(error.code)
  )
}

export function refused(subject: string, cause: string): MirrorFinding {
  const remedy = 'Remove the cause; the mirror keeps trying'
  return { code: 'state-refused', severity: 'error', subject, message: `On the target: ${cause}`, remedy }
}

export function conflict<Item>(
  items: Pick<Items<Item>, 'subjectOf'>,
  { from, to }: Change<Item>,
): MirrorFinding {
  const subject = items.subjectOf((to ?? from)!)
  return {
    code: 'state-conflict',
    severity: 'error',
    subject,
    message: `Cannot ${to === null ? 'remove' : 'copy'} ${subject}: the target has a value that this mirror did not write`,
    remedy: `Delete it on the target${to === null ? '' : ", and the mirror copies the source's"}`,
  }
}

export function notCopied(subject: string, message: string, remedy: string): MirrorFinding {
  return { code: 'state-not-copied', severity: 'note', subject, message, remedy }
}

export function byId<Item>(items: readonly Item[], idOf: (item: Item) => string): Map<string, Item> {
  return new Map(items.map((item) => [idOf(item), item]))
}

function differences<Item>(items: Items<Item>): Change<Item>[] {
  const { source, target } = items
  return [...new Set([...source.keys(), ...target.keys()])]
    .map((id) => ({ id, from: target.get(id) ?? null, to: source.get(id) ?? null }))
    .filter(({ from, to }) => {
      if (from === null) return true
      if (to === null) return items.isCurrent?.(from, null) !== true
      return items.digestOf(from) !== items.digestOf(to) || items.isCurrent?.(from, to) === false
    })
}

/** A source that lists nothing where it had several items has more likely lost its state than had all of them revoked at once. */
async function confirmRemovals<Item>(
  items: Items<Item>,
  changes: readonly Change<Item>[],
  refusals: Refusals,
): Promise<Set<string>> {
  const removals = changes.filter(({ to }) => to === null)
  if (removals.length === 0) return new Set()
  const count = new Set(removals.map(({ from }) => items.subjectOf(from!))).size
  if (items.source.size > 0 || count === 1 || items.isEmptyTrusted === true)
    return new Set(await items.confirmGone(removals.map(({ id }) => id)))
  refusals.set(removals[0]!.id, {
    code: 'state-source-empty',
    severity: 'error',
    subject: items.section,
    message: `The source lists no ${items.section} any more; the target keeps the ${count} that were copied`,
    remedy: 'Check the source. If they were removed on purpose, remove them on the target too',
  })
  return new Set()
}

function bounded(section: string, findings: MirrorFinding[]): MirrorFinding[] {
  if (findings.length <= FINDINGS_MAX) return findings
  const sorted = findings.toSorted((a, b) => Number(a.severity === 'note') - Number(b.severity === 'note'))
  const message = `${findings.length - FINDINGS_MAX} more findings about ${section} are not listed`
  return [...sorted.slice(0, FINDINGS_MAX), { ...sorted[FINDINGS_MAX]!, subject: section, message }]
}
