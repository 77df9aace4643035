/** What a mirror copies besides topics, such as ACLs or schemas. */
import type { MirrorFinding } from '../health/mirror-status.ts'
import { finding } from './findings.ts'
import type { Sides } from './side.ts'
import type { KindCopier } from '../transfer/state/round.ts'

export type StateCopier = KindCopier

/** One copier's failure stops no other. */
export async function copyState(
  { mirror, source, target, signal }: Sides,
  copiers: readonly StateCopier[],
  isSourceMillrace: boolean,
  step: 'copy' | 'compare' = 'copy',
): Promise<MirrorFinding[]> {
  const round = { mirror, source: source.client, target: target.client, isSourceMillrace, signal }
  const findings: MirrorFinding[] = []
  for (const copier of copiers) {
    try {
      findings.push(...(await copier[step](round)))
    } catch (error) {
      if (signal.aborted || !(error instanceof Error)) throw error
      findings.push(
        finding('state-failed', copier.name, `Cannot ${step} the ${copier.name}: ${error.message}`),
      )
    }
  }
  return findings
}
