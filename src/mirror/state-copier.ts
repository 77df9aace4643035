/** What a mirror copies besides topics, such as ACLs or schemas. */
import { pushAll } from '../base/arrays.ts'
import type { MirrorFinding } from '../health/mirror-status.ts'
import { finding } from './findings.ts'
import type { Sides } from './side.ts'
import type { KindCopier, Round } from '../transfer/state/round.ts'
import { MirrorState } from '../protocol/messages/mirrors.ts'

export type StateCopier = KindCopier

/** Copies or compares each kind of state. If one copier fails, the others still run. */
export async function copyState(
  sides: Sides,
  copiers: readonly StateCopier[],
  isSourceMillrace: boolean,
  step: 'copy' | 'compare' = 'copy',
): Promise<MirrorFinding[]> {
  const round = roundOf(sides, isSourceMillrace)
  const findings: MirrorFinding[] = []
  for (const copier of copiers) {
    try {
      pushAll(findings, await copier[step](round))
    } catch (error) {
      if (sides.signal.aborted || !(error instanceof Error)) throw error
      findings.push(
        finding('state-failed', copier.name, `Cannot ${step} the ${copier.name}: ${error.message}`),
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

function roundOf({ mirror, source, target, signal }: Sides, isSourceMillrace: boolean): Round {
  const listSwitched = async (): Promise<string[]> =>
    [...(await target.listLinks(signal)).values()]
      .filter((link) => link.mirror === mirror && link.state === MirrorState.SWITCHED)
      .map(({ name }) => name)
  return { mirror, source: source.client, target: target.client, isSourceMillrace, signal, listSwitched }
}
