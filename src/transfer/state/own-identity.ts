/** Finds the mirror's own identity on the target, so that the mirror copies nothing that would lock it out or throttle it. */
import type { Client } from '../../client/client.ts'
import type { LeaseDescription } from '../../client/keys/key-types.ts'
import type { MirrorFinding } from '../../health/mirror-status.ts'
import { notCopied } from './follow.ts'
import type { Round } from './round.ts'

export type Identity = Pick<LeaseDescription, 'user' | 'clientId' | 'clientHost'>

const known = new WeakMap<Client, Identity>()

/**
 * Takes a temporary lease to learn the identity. A lease records its holder as the broker sees it, whether it logged in by
 * password, token or certificate.
 */
export async function ownIdentity({ target, signal }: Round): Promise<Identity> {
  const found = known.get(target)
  if (found !== undefined) return found
  const lease = await target.keys().lease({ signal })
  try {
    const own = (await target.keys().listLeases({ signal })).find(({ id }) => id === lease.id)
    if (own === undefined) throw new Error("Cannot find the mirror's user on the target: its lease has ended")
    known.set(target, own)
    return own
  } finally {
    await lease.revoke()
  }
}

export function concernsMirror(subject: string): MirrorFinding {
  return notCopied(
    subject,
    `The mirror leaves ${subject} as it is on the target, because a change could lock it out or throttle it`,
    'Change it by hand after the switch, or run the mirror as a user that the source does not have',
  )
}
