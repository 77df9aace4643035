/**
 * Makes the target's items of one kind follow the source's, by comparing both with the ledger.
 *
 * Invariants:
 * - An item is overwritten or removed only if its value on the target is in the ledger: the mirror wrote it, or it was once equal
 *   on both sides. The exception is an item whose kind can tell which value is the newer one.
 * - The ledger has a value before the target does, so a crash in between cannot turn a copy into the target's own item.
 * - An item is removed only if a second request to the source confirms that it is gone.
 * - Only the source that the ledger came from is followed, and only in what no switched topic depends on.
 */
import { mapConcurrently } from '../../base/map-concurrently.ts'
import { ClientError } from '../../client/client-error.ts'
import type { MirrorFinding } from '../../health/mirror-status.ts'
import { readFounding } from '../cluster-queries.ts'
import { codeOf } from '../transfer-error.ts'
import { Ledger } from './ledger.ts'
import type { Round } from './round.ts'
import { findOtherSource, judgeRemovals } from './source-doubts.ts'
import type { Removals, SourceEvidence } from './source-doubts.ts'
import { Switched } from './switched.ts'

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
  /** They are not kept by the source cluster, so its founding proves nothing. */
  readonly isOutsideSource?: boolean
  isUpToTarget(change: Change<Item>, switched: Switched): boolean | Promise<boolean>
  /** Such as `user "alice"`. */
  subjectOf(item: Item): string
  digestOf(item: Item): string
  /** What counts as one removal, if that is several items. */
  unitOf?(item: Item): string
  /** For items whose digest does not cover their state. */
  isCurrent?(from: Item, to: Item | null): boolean
  /** Whose value stays if the target's is not the mirror's. Null: that is a conflict. */
  findWinner?(change: Change<Item>): 'source' | 'target' | null
  /**
   * Holds back differences, before they are checked for conflicts.
   *
   * @param isCopied - Whether the target's item is the mirror's.
   * @param left - The other differences, which are up to the target.
   */
  screen?(
    changes: readonly Change<Item>[],
    isCopied: (id: string) => boolean,
    left: readonly Change<Item>[],
  ): Promise<Refusals>
  /** Asks the source again. @returns Those that are gone. */
  confirmGone(ids: readonly string[]): Promise<readonly string[]>
  apply(changes: readonly Change<Item>[]): Promise<Refusals>
}

/** `follow` for a round that copies, `compare` for one that writes nothing. */
export type Reconcile = <Item>(items: Items<Item>) => Promise<MirrorFinding[]>

const CHANGES_AT_ONCE = 32
/** Of one section in one round. The rest is counted. */
const FINDINGS_MAX = 100

/** @param inherited - The sections whose opposite ledger this process has looked for. */
export async function follow<Item>(
  round: Round,
  items: Items<Item>,
  inherited: Set<string>,
  accepted: readonly string[],
): Promise<MirrorFinding[]> {
  const { section, source, target } = items
  const ledger = await Ledger.read(round, section, true)
  const evidence = await readEvidence(round, items, ledger, !inherited.has(section), accepted)
  const otherSource = findOtherSource(evidence)
  if (otherSource !== null) return [otherSource]
  for (const [id, item] of source) {
    const [copy, digest] = [target.get(id), items.digestOf(item)]
    if (copy !== undefined && items.digestOf(copy) === digest) ledger.set(id, [digest])
  }
  if (items.isPartial !== true) ledger.keepOnly([...source.keys(), ...target.keys()])
  const isCopied = (id: string): boolean => ledger.hasValue(id, items.digestOf(target.get(id)!))
  const { followed, left } = await splitDifferences(round, items, ledger)
  const winnerOf = winnersOf(items, isCopied)
  const differing = followed.filter((change) => winnerOf(change) !== 'target')
  const refusals =
    (differing.length > 0 ? await items.screen?.(differing, isCopied, left) : null) ??
    new Map<string, MirrorFinding>()
  for (const change of differing)
    if (!refusals.has(change.id) && winnerOf(change) === null)
      refusals.set(change.id, conflict(items, change))
  const allowed = differing.filter(({ id }) => !refusals.has(id))
  const removals = removalsIn(items, allowed, ledger)
  const { hold, source: judged } = judgeRemovals(evidence, removals)
  ledger.source = judged
  const gone = new Set(hold === null && removals.count > 0 ? await items.confirmGone(removals.ids) : [])
  const changes = allowed.filter(
    ({ id, from, to }) => from === null || (hold === null && (to !== null || gone.has(id))),
  )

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
  const findings = new Set([...(hold === null ? [] : [hold]), ...refusals.values(), ...failures.values()])
  return bounded(section, [...findings, ...left.map((change) => leftToTarget(items, change))])
}

export async function compare<Item>(
  round: Round,
  items: Items<Item>,
  accepted: readonly string[],
): Promise<MirrorFinding[]> {
  const ledger = await Ledger.read(round, items.section, false)
  const evidence = await readEvidence(round, items, ledger, true, accepted)
  const otherSource = findOtherSource(evidence)
  if (otherSource !== null) return [otherSource]
  const isCopied = (id: string): boolean => {
    const [original, digest] = [items.source.get(id), items.digestOf(items.target.get(id)!)]
    return (original !== undefined && items.digestOf(original) === digest) || ledger.hasValue(id, digest)
  }
  const winnerOf = winnersOf(items, isCopied)
  const differing = differences(items).filter((change) => winnerOf(change) !== 'target')
  const { followed, left } = await splitDifferences(round, items, ledger)
  const leftIds = new Set(left.map(({ id }) => id))
  const screened = await (followed.length === 0 ? null : items.screen?.(followed, isCopied, left))?.catch(
    (error: unknown) => {
      // A user who may only read then sees what the mirror leaves out on purpose as a difference.
      if (codeOf(error).endsWith('_AUTHORIZATION_FAILED')) return null
      throw error
    },
  )
  const findings = differing.map(({ id, from, to }): MirrorFinding => {
    if (leftIds.has(id)) return leftToTarget(items, { id, from, to })
    if (screened?.get(id)?.severity === 'note' || screened?.get(id)?.code === 'state-conflict')
      return screened.get(id)!
    const subject = items.subjectOf((to ?? from)!)
    if (to === null && !ledger.has(id)) {
      const doubt = ledger.lacksSalt
        ? '. Only a user who may read all keys can tell whether it was copied'
        : ''
      const message = `Only the target has ${subject}${doubt}`
      return {
        code: 'state-only-on-target',
        severity: 'note',
        subject,
        message,
        remedy: 'Remove it there if it is not wanted',
      }
    }
    if (winnerOf({ id, from, to }) === null && !ledger.lacksSalt) return conflict(items, { id, from, to })
    const message =
      from === null
        ? `The target lacks ${subject}`
        : to === null
          ? `The target still has ${subject}, which the source has removed`
          : `The target has another value of ${subject}`
    const remedy = "Wait for the mirror's next round. If it still differs, see `millrace mirror status`"
    return { code: 'state-differs', severity: 'error', subject, message, remedy }
  })
  const allowed = followed.filter(
    (change) => screened?.has(change.id) !== true && change.from !== null && winnerOf(change) === 'source',
  )
  const { hold } = judgeRemovals(evidence, removalsIn(items, allowed, ledger))
  return bounded(items.section, hold === null ? findings : [hold, ...findings])
}

/** The function returns null for a conflict. */
function winnersOf<Item>(
  items: Items<Item>,
  isCopied: (id: string) => boolean,
): (change: Change<Item>) => 'source' | 'target' | null {
  return (change) =>
    change.from === null || isCopied(change.id) ? 'source' : (items.findWinner?.(change) ?? null)
}

async function readEvidence<Item>(
  round: Round,
  items: Items<Item>,
  ledger: Ledger,
  inherits: boolean,
  accepted: readonly string[],
): Promise<SourceEvidence> {
  const current = (): [string, string][] =>
    Array.from(items.target, ([id, item]) => [id, items.digestOf(item)])
  const isSuccessor = inherits && (await ledger.inherit(current))
  const hasFounding = round.isSourceMillrace && items.isOutsideSource !== true
  const founding = hasFounding ? await readFounding(round.source, round.signal) : null
  // A source that has copied the target since continues its history. If it replaces another one, that copy may be incomplete.
  const isFirstOrSame = (ledger.source ?? founding) === founding
  const known = !isSuccessor || founding === null ? ledger.source : isFirstOrSame ? founding : undefined
  return { section: items.section, founding, accepted, known }
}

/** Without the items that only the target ever had. */
async function splitDifferences<Item>(
  round: Round,
  items: Items<Item>,
  ledger: Ledger,
): Promise<Record<'followed' | 'left', Change<Item>[]>> {
  const differing = differences(items).filter(({ id, to }) => to !== null || ledger.has(id))
  // Read after the source's items, so a cleanup that follows a switch is never seen without the switch.
  const topics = differing.length === 0 ? [] : ((await round.listSwitched?.()) ?? [])
  if (topics.length === 0) return { followed: differing, left: [] }
  const switched = new Switched(round, topics)
  const parts: Record<'followed' | 'left', Change<Item>[]> = { followed: [], left: [] }
  for (const change of differing)
    parts[(await items.isUpToTarget(change, switched)) ? 'left' : 'followed'].push(change)
  return parts
}

function removalsIn<Item>(items: Items<Item>, changes: readonly Change<Item>[], ledger: Ledger): Removals {
  const countOf = (some: readonly string[]): number =>
    new Set(some.map((id) => items.unitOf?.(items.target.get(id)!) ?? id)).size
  const ids = changes.filter(({ to }) => to === null).map(({ id }) => id)
  const isLiveCopy = (id: string): boolean =>
    ledger.has(id) && items.isCurrent?.(items.target.get(id)!, null) !== true
  return {
    ids,
    token: ledger.conceal(JSON.stringify([items.section, ids.toSorted()])),
    count: countOf(ids),
    copiedCount: ids.length === 0 ? 0 : countOf([...items.target.keys()].filter(isLiveCopy)),
    isSourceEmpty: items.source.size === 0 && items.isEmptyTrusted !== true,
  }
}

function leftToTarget<Item>(items: Items<Item>, { from, to }: Change<Item>): MirrorFinding {
  const subject = items.subjectOf((to ?? from)!)
  const message = `Not following the ${to === null ? 'removal' : "source's value"} of ${subject}, because a switched topic may depend on it`
  return notCopied(subject, message, 'If the change is meant for the target too, make it there')
}

/** Applies changes one by one, so that a refused one stops no other. Other failures end the round. */
export async function applyEach<Item>(
  items: Pick<Items<Item>, 'subjectOf'>,
  changes: readonly Change<Item>[],
  apply: (change: Change<Item>) => Promise<unknown>,
  countMax: number = CHANGES_AT_ONCE,
): Promise<Refusals> {
  const refusals: Refusals = new Map()
  await mapConcurrently(changes, countMax, async (change) => {
    const subject = items.subjectOf((change.to ?? change.from)!)
    try {
      if ((await apply(change)) === false)
        refusals.set(change.id, refused(subject, `${subject} was changed while it was copied`))
    } catch (error) {
      if (!isRefusal(error)) throw error
      refusals.set(change.id, refused(subject, error.message))
    }
  })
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

function bounded(section: string, findings: MirrorFinding[]): MirrorFinding[] {
  if (findings.length <= FINDINGS_MAX) return findings
  const sorted = findings.toSorted((a, b) => Number(a.severity === 'note') - Number(b.severity === 'note'))
  const message = `${findings.length - FINDINGS_MAX} more findings about ${section} are not listed`
  return [...sorted.slice(0, FINDINGS_MAX), { ...sorted[FINDINGS_MAX]!, subject: section, message }]
}
