/** The brokers' notes about differing clocks and settings, and about retention that is held back. */
import type { LogDirDescription } from '../client.ts'
import type { Finding } from './finding.ts'

export function findRetentionNotes(
  logDirs: readonly Pick<LogDirDescription, 'retentionNotes'>[],
): Omit<Finding, 'status' | 'name'>[] {
  const notes = logDirs.flatMap(({ retentionNotes = [] }) => retentionNotes)
  return [...new Map(notes.map(({ key, ...note }) => [key, note])).values()]
}
