/**
 * Counts the logs that are being written to. While they are few, each syncs its own segment as fast as the journal would,
 * and writes its bytes only once. Data plane.
 */
import type { JournalMember } from './journal-member.ts'

/** The length of the time windows in which writes are counted. A log counts as active for one to two windows after a write. */
const WINDOW_MS = 1000

export class WriteActivity {
  #window = -Infinity
  #count = 0
  #previousCount = 0

  /** Records a write. @returns The number of active logs. */
  record(member: JournalMember, nowMs: number): number {
    const window = Math.floor(nowMs / WINDOW_MS)
    if (window !== this.#window) {
      this.#previousCount = window === this.#window + 1 ? this.#count : 0
      this.#count = 0
      this.#window = window
    }
    if (member.window !== window) {
      member.window = window
      this.#count++
    }
    return Math.max(this.#count, this.#previousCount)
  }
}
