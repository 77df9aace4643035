/** Lets a command list what the available coordinators have, while others have no leader. */
import type { ListingGap } from '../src/index.ts'
import type { Context } from './context.ts'

/** Returns an `onIncomplete` that says on stderr what the list lacks. */
export function noteGap({ err }: Context): (gap: ListingGap) => void {
  return ({ message }) => void err.note(`The list may be incomplete: ${message}`)
}
