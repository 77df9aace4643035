/** The interface through which a running backup or restore reports notes and progress. */
import { humanCount } from '../base/human-count.ts'

const NAMES_SHOWN = 5

export interface Reporter {
  note(text: string): Promise<void>
  /** @param total - The total work, in the same unit as the `steps` of `advance`. */
  progress(label: string, total: number): Progress
}

export interface Progress {
  advance(steps: number, recordCount: number, bytes: number): void
}

export function counted(count: number, noun: string): string {
  return `${humanCount(count)} ${noun}${count === 1 ? '' : 's'}`
}

/** Quotes the first few names, and counts the remaining ones. */
export function someNames(names: readonly string[]): string {
  const shown = names.slice(0, NAMES_SHOWN).map((name) => JSON.stringify(name))
  return shown.join(', ') + (names.length > shown.length ? ` and ${names.length - shown.length} more` : '')
}

export function keptNote(noun: string, names: readonly string[]): string[] {
  if (names.length === 0) return []
  const shown = names.slice(0, NAMES_SHOWN).join(', ') + (names.length > NAMES_SHOWN ? ', …' : '')
  return [`Keeping ${counted(names.length, noun)} of this cluster instead of the backup's: ${shown}`]
}
