/**
 * The look-ahead of `run` with `orderByKey`, and of `runBatches`: it takes fetched records from the consumer, one at a
 * time, into the window of their partition. A scheduler takes a record only when it has a use for one, so the other
 * records stay in the consumer's prefetch buffer, and the consumer decides whose turn is next.
 *
 * Invariant: a partition has at most one window, also across runs and assignments.
 */
import { onAbort } from '../../../../base/on-abort.ts'
import { nameOf } from '../../../cluster/leader-calls.ts'
import type { DecodedRecords } from '../../../consumer/assigned-partition.ts'
import type { RunPorts } from '../start-worker.ts'
import { PartitionWindow, type Entry, type WindowPorts } from './partition-window.ts'

export interface LookAheadPorts<K, V> extends RunPorts<K, V> {
  /**
   * The unfinished records of each partition (its window), by topic and partition. The windows of an earlier run remain while
   * their handlers are running.
   */
  readonly windows: Map<string, PartitionWindow<K, V>>
}

/** The fetched records of the partition whose turn it is. */
interface Turn<K, V> {
  readonly decoded: DecodedRecords<K, V>
  readonly window: PartitionWindow<K, V>
  readonly firstIndex: number
  readonly endMs: number
}

export class LookAhead<K, V> {
  readonly #ports: LookAheadPorts<K, V> & WindowPorts<K, V>
  /** The windows of this run that have not ended. */
  readonly #own = new Set<PartitionWindow<K, V>>()
  #turn: Turn<K, V> | null = null
  #onTurnEnded: (() => void) | null = null

  /** @param recordsMax - How many records a partition may be ahead. @param onChanged - As in `WindowPorts`. */
  constructor(ports: LookAheadPorts<K, V>, recordsMax: number, onChanged: () => void) {
    this.#ports = {
      ...ports,
      recordsMax,
      bytesMax: ports.source.prefetchBytesMax,
      ordersByKey: ports.config.ordersByKey,
      total: { count: 0, bytes: 0, held: new Set() },
      onChanged,
      onEnded: (window) => {
        ports.windows.delete(nameOf(window.owned))
        this.#own.delete(window)
      },
    }
    onAbort(ports.handover.stopSignal, () => this.#close())
  }

  get hasGaps(): boolean {
    return [...this.#own].some(({ hasGaps }) => hasGaps)
  }

  /**
   * Offers the consumer's records to `peek` until the run stops.
   *
   * @throws The same errors as a loop over the consumer.
   */
  async read(): Promise<void> {
    const { source, handover } = this.#ports
    try {
      while (await source.next(handover.stopSignal, () => false, this.#beginTurn))
        if (this.#turn !== null) await new Promise<void>((wake) => (this.#onTurnEnded = wake))
    } finally {
      source.release()
    }
  }

  /**
   * Returns the window (one partition's unfinished records) to which `take` would add the next record, or null if no record can
   * be taken now. Hot path.
   */
  peek(): PartitionWindow<K, V> | null {
    const turn = this.#turn
    if (turn === null) return null
    const { decoded, window } = turn
    if (window.owned.finished !== null && window.isOpen) window.skipFinished(decoded)
    const isOver =
      decoded.index === decoded.batch.records.length ||
      (this.#ports.slice.checkedAtMs >= turn.endMs && decoded.index > turn.firstIndex)
    if (!isOver && window.isOpen && !window.isPaused && window.reserve(decoded)) return window
    this.#endTurn()
    return null
  }

  /** Takes the next record. Call it only directly after `peek` has returned a window. */
  take(): Entry<K, V> {
    const { window, decoded } = this.#turn!
    return window.take(decoded)
  }

  #close(): void {
    this.#endTurn()
    for (const window of this.#own) window.close()
    this.#ports.onChanged()
  }

  readonly #beginTurn = (decoded: DecodedRecords<K, V>): true => {
    const ports = this.#ports
    const { partition, index } = decoded
    const owned = ports.progress.get(partition)
    if (owned === null) return true
    const name = nameOf(owned)
    const window = ports.windows.get(name) ?? new PartitionWindow(ports, owned, partition)
    ports.windows.set(name, window)
    if (window.isOpen) {
      this.#own.add(window)
      window.noteEpochs(decoded)
      this.#turn = { decoded, window, firstIndex: index, endMs: partition.turnEndMs }
      ports.onChanged()
    } else {
      ports.source.keep(decoded)
      window.hold(partition)
    }
    return true
  }

  #endTurn(): void {
    const decoded = this.#turn?.decoded
    if (decoded !== undefined && decoded.index < decoded.batch.records.length)
      this.#ports.source.keep(decoded)
    this.#turn = null
    this.#onTurnEnded?.()
  }
}
