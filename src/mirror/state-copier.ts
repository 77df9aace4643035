/** What a mirror copies besides topics, such as ACLs or schemas. */
import { pushAll } from '../base/arrays.ts'
import { readGroupPositions } from '../client/backup/read-group-positions.ts'
import type { MirrorFinding } from '../health/mirror-status.ts'
import { finding } from './findings.ts'
import { copiesNarrowed, readNarrowedParts } from './narrowed-parts.ts'
import type { Sides } from './side.ts'
import type { KindCopier, Round } from '../transfer/state/round.ts'
import { stateCopiers, STATE_NAMES } from '../transfer/state/copiers.ts'
import { keyKind } from '../transfer/state/keys.ts'
import { notCopied } from '../transfer/state/follow.ts'
import { describeLeftOut, scopeOf, type TopicScope } from '../transfer/state/topic-scope.ts'
import { MirrorState } from '../protocol/messages/mirrors.ts'

/** Limits how long a hanging broker can delay a round. */
const SCOPE_TIMEOUT_MS = 10_000

export type StateCopier = KindCopier

/** Copies or compares each kind of state. If one copier fails, the others still run. */
export async function copyState(
  sides: Sides,
  copiers: readonly StateCopier[],
  isSourceMillrace: boolean,
  step: 'copy' | 'compare' | 'findLeftOut' | 'findLateWrites' = 'copy',
  hasMoved?: Round['hasMoved'],
): Promise<MirrorFinding[]> {
  const round = { ...roundOf(sides, isSourceMillrace), hasMoved }
  const narrowed = await findNarrowed(sides, copiers)
  const findings: MirrorFinding[] = []
  if (narrowed.length > 0 && (step === 'copy' || step === 'compare')) {
    const message = `This mirror leaves out ${describeLeftOut(narrowed.map(({ name }) => name))}`
    findings.push(notCopied('parts', message, 'Add a part with --include if you need it'))
  }
  let scope: Promise<TopicScope> | undefined
  for (const copier of step === 'findLeftOut' ? narrowed : copiers) {
    try {
      const own = narrowed.includes(copier) ? await (scope ??= readScope(sides)) : undefined
      pushAll(findings, (await copier[step]?.({ ...round, scope: own })) ?? [])
    } catch (error) {
      if (sides.signal.aborted || !(error instanceof Error)) throw error
      findings.push(
        finding(
          'state-failed',
          copier.name,
          `Cannot ${step === 'copy' ? step : 'compare'} the ${copier.name}: ${error.message}`,
        ),
      )
    }
  }
  return findings
}

/**
 * Copies the schemas that newly copied records may refer to. Call it after the cut (the next consistent set of end offsets) was
 * taken, and before its records become visible to consumers.
 *
 * @returns Why the records must stay hidden for now, or null.
 */
export async function copyBeforeCut(
  sides: Sides,
  copiers: readonly StateCopier[],
  cutTopics: ReadonlySet<string>,
): Promise<string | null> {
  for (const copier of copiers.filter(({ precedesRecords }) => precedesRecords)) {
    try {
      const findings = await copier.copy({ ...roundOf(sides, true), cutTopics })
      const denial = findings.find(({ code }) => code === 'state-denied')
      if (denial !== undefined) return `access to its ${copier.name} is denied. ${denial.remedy}`
    } catch (error) {
      if (sides.signal.aborted || !(error instanceof Error)) throw error
      return `its ${copier.name} are not copied yet. ${error.message}`
    }
  }
  return null
}

/**
 * Skipping the keys in the switch of a mirror of selected topics gives up the keys that it never copied. The schedules that it
 * follows still need their last ticks, and the lock tokens their jump.
 */
export async function withSchedules(
  sides: Sides,
  copiers: readonly StateCopier[],
): Promise<readonly StateCopier[]> {
  if (copiers.some(({ name }) => name === keyKind.name) || !(await copiesNarrowed(sides, keyKind.name)))
    return copiers
  const [keys] = stateCopiers({ skip: STATE_NAMES.filter((name) => name !== keyKind.name), registry: null })
  return [...copiers, { ...keys!, findLeftOut: () => Promise.resolve([]) }]
}

export function includedIn(copiers: readonly StateCopier[]): string[] {
  return copiers.filter(({ isIncluded }) => isIncluded).map(({ name }) => name)
}

async function findNarrowed(sides: Sides, copiers: readonly StateCopier[]): Promise<StateCopier[]> {
  const names = copiers.length === 0 ? [] : ((await readNarrowedParts(sides)) ?? [])
  return copiers.filter(({ name, isIncluded }) => names.includes(name) && isIncluded !== true)
}

async function listOwnTopics({ mirror, target, signal }: Sides): Promise<string[]> {
  return [...(await target.listLinks(signal)).values()]
    .filter((link) => link.mirror === mirror && link.state !== MirrorState.READ_ONLY)
    .map(({ name }) => name)
}

/** A group whose positions cannot be read joins the scope in a later round. The copying of positions reports it. */
async function readScope(sides: Sides): Promise<TopicScope> {
  const query = { types: ['consumer', 'share'], signal: sides.signal, timeoutMs: SCOPE_TIMEOUT_MS } as const
  const { groups } = await readGroupPositions(sides.source.requests, query)
  return scopeOf(await listOwnTopics(sides), groups)
}

function roundOf({ mirror, source, target, signal }: Sides, isSourceMillrace: boolean): Round {
  const listSwitched = async (): Promise<string[]> =>
    [...(await target.listLinks(signal)).values()]
      .filter((link) => link.mirror === mirror && link.state === MirrorState.SWITCHED)
      .map(({ name }) => name)
  return { mirror, source: source.client, target: target.client, isSourceMillrace, signal, listSwitched }
}
