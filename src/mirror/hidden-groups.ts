/**
 * Finds out whether a source's ACLs hide groups from the mirror. A user with DESCRIBE on the cluster lists all groups, and then fails to
 * read a hidden one. For any other user, the listing omits them without an error. A Millrace source refuses such a user altogether.
 */
import { ClientError } from '../client/client-error.ts'
import type { MirrorFinding } from '../health/mirror-status.ts'
import { atSource, finding } from './findings.ts'
import type { Sides } from './side.ts'

/** A group that no ACL is likely to name, so that only the rights on all groups apply to it. */
const UNNAMED = 'millrace-mirror-probe'

/** @returns An error if the user may describe only some groups, and a note if an ACL could still hide a single one. */
export async function findHiddenGroups({
  source: { admin },
  signal,
}: Pick<Sides, 'source' | 'signal'>): Promise<MirrorFinding[]> {
  const filter = { resourceType: 'GROUP', resourceName: UNNAMED } as const
  if (!(await atSource(isDenied(admin.describeAcls(filter, { signal }))))) return []
  const isLimited = await atSource(isDenied(admin.listGroupOffsets([UNNAMED], { signal })))
  const message =
    'Cannot list all groups of the source: those that its ACLs hide get no positions at the target'
  return [{ ...finding('groups-hidden', 'positions', message), severity: isLimited ? 'error' : 'note' }]
}

async function isDenied(request: Promise<unknown>): Promise<boolean> {
  try {
    await request
    return false
  } catch (error) {
    if (!(error instanceof ClientError) || error.retriable || error.code === 'CLIENT_ABORTED') throw error
    return error.code.endsWith('_AUTHORIZATION_FAILED')
  }
}
