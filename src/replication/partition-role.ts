/** A replica's role in the current leader epoch; see the diagram in `partition.ts`. */
import type { FollowerState } from './follower-state.ts'
import type { LeaderState } from './leader-state.ts'

export type Role =
  | { readonly kind: 'leader'; readonly state: LeaderState }
  | { readonly kind: 'follower'; readonly state: FollowerState }
  | { readonly kind: 'idle' }

export const IDLE: Role = { kind: 'idle' }

/** The number of committed records that this replica lacks; null if unknown. */
export function lagOf(role: Role): number | null {
  switch (role.kind) {
    case 'leader':
      return 0
    case 'follower':
      return role.state.lag
    case 'idle':
      return null
  }
}
