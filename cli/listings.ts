/** Lets a command list what the available coordinators have, while others have no leader. */
import type { ListingGap } from '../src/index.ts'
import type { Context } from './context.ts'
import { EXIT } from './exit-codes.ts'

/** Returns an `onIncomplete` that says on stderr what the list lacks, and makes the command exit with 1. */
export function noteGap(context: Context): (gap: Pick<ListingGap, 'message'>) => void {
  return ({ message }) => {
    context.exitCode = EXIT.failed
    void context.err.note(`The list may be incomplete: ${message}`)
  }
}
