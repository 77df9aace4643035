/** The results that are deliberately worse than in the last release. Empty the list after a release. */
import type { AcceptedChange } from './verdict.ts'

export const ACCEPTED_CHANGES: readonly AcceptedChange[] = []
