/**
 * The most recent changes, for watches. It is rebuilt from the log, so a watch can resume at the next coordinator. Pure.
 *
 * Invariant (docs/development/faults.md K4): it has every change after `oldestRevision`. In a compacted log, some revisions lack
 * part of their records, and some records lack their revision record. The history starts after the last such incomplete revision.
 */
import type { Entry, KeyRecord } from './key-record.ts'
import { entryBytes } from './key-store.ts'

/** The estimated heap size of a revision or a deletion, excluding its key. */
const CHANGE_BYTES = 192

export interface KeyEvent {
  readonly key: string
  readonly revision: number
  /** Null for a deletion. */
  readonly entry: Entry | null
}

export function eventBytes({ key, entry }: KeyEvent): number {
  return entry === null ? CHANGE_BYTES + 2 * key.length : entryBytes(entry)
}

export class KeyHistory {
  readonly #bytesMax: number
  readonly #events = new Map<number, KeyEvent[]>()
  #oldestRevision = 0
  #newestRevision = 0
  /** The number of records of the newest revision that have not been replayed yet. */
  #missingCount = 0
  #bytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get oldestRevision(): number {
    return this.#oldestRevision
  }

  /** @param revision - Must be above `oldestRevision`, and at most the store's revision. */
  eventsAt(revision: number): readonly KeyEvent[] {
    return this.#events.get(revision)!
  }

  replay(record: KeyRecord): void {
    if (record.kind === 'revision') {
      if (this.#missingCount > 0 || record.revision !== this.#newestRevision + 1)
        this.#restartAt(record.revision - 1)
      // Evict only when the next revision starts, so that the newest revision is kept whatever its size.
      while (this.#bytes > this.#bytesMax) this.#dropOldest()
      this.#newestRevision = record.revision
      this.#missingCount = record.recordCount
      this.#events.set(record.revision, [])
      this.#bytes += CHANGE_BYTES
    } else if (this.#missingCount > 0) {
      this.#missingCount--
      if (record.kind !== 'entry') return
      const event = { key: record.key, revision: this.#newestRevision, entry: record.entry }
      this.#events.get(event.revision)!.push(event)
      this.#bytes += eventBytes(event)
    }
  }

  /** Called when the log has been replayed to its end. */
  loaded(): void {
    if (this.#missingCount > 0) this.#restartAt(this.#newestRevision)
  }

  #restartAt(revision: number): void {
    this.#events.clear()
    this.#oldestRevision = revision
    this.#missingCount = 0
    this.#bytes = 0
  }

  #dropOldest(): void {
    const revision = ++this.#oldestRevision
    for (const event of this.eventsAt(revision)) this.#bytes -= eventBytes(event)
    this.#bytes -= CHANGE_BYTES
    this.#events.delete(revision)
  }
}
