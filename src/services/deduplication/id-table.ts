/** The IDs of one partition's deduplication window, in offset order. Data plane: one entry for each ID. */
import { Deque } from '../../base/deque.ts'
import type { Original } from '../../records/record-ids.ts'

/** The heap that an ID takes beside its characters: a string header, an entry, and its slots in the map and the deque. */
const ENTRY_BYTES = 160

interface Entry extends Original {
  readonly text: string
}

/** A record counts if it is from this offset on, and later than this time. */
export interface WindowStart {
  readonly offset: number
  readonly timestamp: number
}

export function sizeOfId(text: string): number {
  return ENTRY_BYTES + text.length
}

export class IdTable {
  readonly #byText = new Map<string, Entry>()
  readonly #entries = new Deque<Entry>()
  readonly #charge: (bytes: number) => void

  /** @param charge - Called with each change of the table's size. */
  constructor(charge: (bytes: number) => void) {
    this.#charge = charge
  }

  /** Null if the table is empty. */
  get first(): Original | null {
    return this.#entries.peek() ?? null
  }

  find(text: string, start: WindowStart): Original | null {
    const entry = this.#byText.get(text)
    return entry !== undefined && isInWindow(entry, start) ? entry : null
  }

  add(text: string, offset: number, timestamp: number): void {
    const entry = { text, offset, timestamp }
    this.#byText.set(text, entry)
    this.#entries.push(entry)
    this.#charge(sizeOfId(text))
  }

  /** Frees the oldest entries. Timestamps can go back, so an expired one may stay behind one that is not. */
  expire(start: WindowStart): void {
    while (this.#entries.count > 0 && !isInWindow(this.#entries.peek()!, start)) {
      const entry = this.#entries.shift()!
      if (this.#byText.get(entry.text) === entry) this.#byText.delete(entry.text)
      this.#charge(-sizeOfId(entry.text))
    }
  }
}

function isInWindow(entry: Entry, start: WindowStart): boolean {
  return entry.timestamp > start.timestamp && entry.offset >= start.offset
}
