/** The results that are deliberately worse than in the last release. Empty the list after a release. */
import type { AcceptedChange } from './verdict.ts'

export const ACCEPTED_CHANGES: readonly AcceptedChange[] = [
  {
    measure: 'quotaPercent',
    covers: (program, key) =>
      program.kind === 'raw' && program.writers[Number(key.split('-').at(-1))]?.acks === 0,
    reason: 'writes that waited behind a close would land behind newer records',
    note: 'can exceed its quota by about 8 MiB',
  },
  {
    measure: 'requests',
    covers: (program) => program.kind === 'read' && program.records.compression !== 'none',
    reason: 'partitions that were starved now fetch one batch at a time',
    note: 'A slow consumer of a compressed backlog sends more fetches',
  },
]
