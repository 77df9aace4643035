/**
 * Decides whether items that are missing on the source were deleted on purpose or lost. Pure.
 *
 * The founding ID is a random ID from a cluster's first start. If the source's founding ID matches the one in the mirror's
 * ledger, the source is still the same cluster. Without that proof, a mass removal is not copied, and `doubted` is stored in the
 * ledger. The doubt must be stored, because a cluster that restarted empty fills up again, and the same removals would soon look
 * minor.
 */
import type { MirrorFinding } from '../../health/mirror-status.ts'
import { digestOf } from './mirror-ledger.ts'

const DOUBTED = 'doubted'

export interface SourceEvidence {
  readonly section: string
  /**
   * The source cluster's founding ID (a random ID from its first start) as the mirror last recorded it, or `doubted` while the
   * mirror is holding back a mass removal.
   */
  readonly known: string | undefined
  /**
   * The source's founding ID (a random ID from its first start). It is read after the source's items, so the items cannot come
   * from a later cluster than the ID.
   */
  readonly founding: string | null
  readonly accepted: readonly string[]
}

export interface Removals {
  readonly ids: readonly string[]
  /** The token that an operator passes to `--accept` to allow exactly these removals. */
  readonly token: string
  /** The number of items that would be removed from the target. Here and in `copiedCount`, a user with two credentials counts once. */
  readonly count: number
  readonly copiedCount: number
  readonly isSourceEmpty: boolean
}

/** @returns An error finding if the source is a different cluster than the ledger records, so that nothing may be copied. Otherwise null. */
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

/**
 * Decides whether items that are missing on the source may be removed from the target. @returns `hold`, a finding that blocks
 * removals and overwrites (or null), and the source identity that the mirror must record next.
 */
export function judgeRemovals(
  { section, known, founding, accepted }: SourceEvidence,
  { token, count, copiedCount, isSourceEmpty }: Removals,
): { readonly hold: MirrorFinding | null; readonly source: string | undefined } {
  const isProven = founding === known
  // A source that no longer reports a founding ID may be a new cluster, because a cluster has no such ID just after its first start.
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
