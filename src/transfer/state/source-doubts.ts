/**
 * Decides whether a source that lacks copied items has removed them, or has lost them. Pure.
 *
 * A source with the ledger's founding is the same cluster. Without that proof, a mass removal raises a doubt that is stored: a cluster
 * that has restarted empty fills up again, and the same removals would soon look like a few.
 */
import type { MirrorFinding } from '../../health/mirror-status.ts'
import { digestOf } from './ledger.ts'

const DOUBTED = 'doubted'

export interface SourceEvidence {
  readonly section: string
  /** The ledger's `source`. */
  readonly known: string | undefined
  /** Read after the source's items, so that they are not those of a later cluster. */
  readonly founding: string | null
  readonly accepted: readonly string[]
}

export interface Removals {
  readonly ids: readonly string[]
  /** With it, an operator accepts exactly these. */
  readonly token: string
  /** Here and in `copiedCount`, a user with two credentials counts once. */
  readonly count: number
  readonly copiedCount: number
  readonly isSourceEmpty: boolean
}

/** @returns Why nothing may be copied; or null. */
export function findOtherSource({
  section,
  known,
  founding,
  accepted,
}: SourceEvidence): MirrorFinding | null {
  if (founding === null || [undefined, DOUBTED, founding].includes(known)) return null
  const token = digestOf(founding)
  if (accepted.includes(token)) return null
  return {
    code: 'state-other-source',
    severity: 'error',
    subject: section,
    message: `Cannot follow the ${section}: the source is a new cluster with the old cluster ID. The target keeps what was copied`,
    remedy: `If the source has lost its data, run "millrace mirror failover". To follow the new cluster, pass --accept ${token}`,
  }
}

/** @returns Why nothing may be removed or overwritten, or null; and the ledger's next `source`. */
export function judgeRemovals(
  { section, known, founding, accepted }: SourceEvidence,
  { token, count, copiedCount, isSourceEmpty }: Removals,
): { readonly hold: MirrorFinding | null; readonly source: string | undefined } {
  const isProven = founding === known
  // A new cluster has no founding for its first moments.
  const hasLostFounding = founding === null && known !== undefined && known !== DOUBTED
  const isMass = count > 1 && (isSourceEmpty || (!isProven && 2 * count > copiedCount))
  if (count === 0 || !(isMass || hasLostFounding || known === DOUBTED) || accepted.includes(token))
    return { hold: null, source: hasLostFounding ? known : (founding ?? undefined) }
  const hold: MirrorFinding = {
    code: isSourceEmpty ? 'state-source-empty' : 'state-removal-held',
    severity: 'error',
    subject: section,
    message: `The source lacks ${count} of the ${copiedCount} ${section} that were copied, and may have lost its data. The target keeps them`,
    remedy: `Check the source. If they were removed on purpose, remove them on the target too, or pass --accept ${token}`,
  }
  return { hold, source: isProven || hasLostFounding ? known : DOUBTED }
}
