/** The results that are deliberately worse than in the last release. Empty the list after a release. */
import type { AcceptedChange } from './verdict.ts'

export const ACCEPTED_CHANGES: readonly AcceptedChange[] = [
  {
    measure: 'unabortedTasks',
    covers: (program) => program.kind === 'read' && program.reader === 'group',
    reason: 'a signal that calls shared made one timeout abort its neighbours',
    note: 'no longer aborts once the call has ended',
  },
]
