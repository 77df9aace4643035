/**
 * Serializes the writes of each checkpoint file of a data directory.
 *
 * Invariant: a write samples the values when it starts. A caller waits for a write that has not started yet, so its
 * value is included, and all waiting callers share that write. Control plane.
 */
import type { OffsetCheckpoint } from '../fs/checkpoint-file.ts'
import type { CheckpointName, LogDirectory, OffsetEntry } from './log-directory.ts'

export class CheckpointSaver {
  readonly #dataDirectory: LogDirectory
  readonly #entries: (name: CheckpointName) => Iterable<OffsetEntry>
  readonly #saves = new Map<CheckpointName, { running: Promise<void> | null; next: Promise<void> | null }>()
  /** Reads in progress. The first write waits for them, because Windows cannot replace an open file. */
  readonly #reads = new Map<CheckpointName, Promise<OffsetCheckpoint>>()

  /** @param entries - Returns the current entries of a checkpoint. */
  constructor(dataDirectory: LogDirectory, entries: (name: CheckpointName) => Iterable<OffsetEntry>) {
    this.#dataDirectory = dataDirectory
    this.#entries = entries
  }

  /** Whether the checkpoint file has entries, or may get some from a write that has already started. */
  async mayExist(name: CheckpointName): Promise<boolean> {
    if (this.#saves.has(name)) return true
    const read =
      this.#reads.get(name) ??
      this.#dataDirectory.readCheckpoint(name).finally(() => this.#reads.delete(name))
    this.#reads.set(name, read)
    return (await read).size > 0
  }

  /** Resolves when the current values, or later ones, are durable. @throws {FileError} */
  async save(name: CheckpointName): Promise<void> {
    const save = this.#saves.get(name) ?? { running: null, next: null }
    this.#saves.set(name, save)
    save.next ??= (async () => {
      await (save.running ?? this.#reads.get(name))?.catch(() => undefined) // Ignore a failure of the earlier checkpoint read or write: its own caller receives the error.
      save.running = save.next
      save.next = null
      await this.#dataDirectory.writeCheckpoint(name, this.#entries(name))
    })()
    await save.next
  }
}
