/** The results that are deliberately worse than in the last release. Empty the list after a release. */
import type { AcceptedChange } from './verdict.ts'

export const ACCEPTED_CHANGES: readonly AcceptedChange[] = [
  {
    measure: 'unabortedTasks',
    covers: (program) => program.kind === 'read' && program.reader === 'group',
    reason: 'a signal that calls shared made one timeout abort its neighbours',
    note: 'no longer aborts once the call has ended',
  },
  {
    measure: 'memoryBytes',
    covers: (program) =>
      program.kind === 'read' && program.reader === 'queue' && (program.handlerMs ?? 0) < 1,
    reason: 'a queue that its worker creates now has the default prefetch',
    note: 'Its quick workers prefetch up to 128 jobs',
  },
  {
    measure: 'connections',
    covers: (program) =>
      program.kind === 'read' &&
      program.reader !== 'queue' &&
      (program.prefetchBytesMax ?? Infinity) <= 4 * 2 ** 20,
    reason:
      'one fetch reserved a small buffer whole, so the other partitions waited instead of using the second connection',
    note: 'Allow two fetch connections to each broker',
  },
  {
    measure: 'requests',
    covers: (program) =>
      program.kind === 'read' &&
      program.reader !== 'queue' &&
      (program.prefetchBytesMax ?? Infinity) <
        program.partitions * Math.max(program.records.batchBytesMax ?? 0, program.records.valueBytes),
    reason: 'one fetch filled the buffer from a few partitions, and the others waited',
    note: 'With less than a batch of each partition, it also sends more fetches',
  },
  {
    measure: 'requests',
    covers: (program) =>
      program.kind === 'read' && program.reader === 'queue' && (program.handlerMs ?? 0) >= 1000,
    reason: 'a running job could not be cancelled',
    note: 'A worker with slow jobs asks their broker about that once a second',
  },
]
