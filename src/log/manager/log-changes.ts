/**
 * Orders the creations and deletions of a data directory's logs, so that no two operations use the same directory name at once.
 *
 * Consecutive creations of different partitions of one topic run together, because each waits for several syncs. Different
 * topics do not: on a file system that ignores case, their names may collide. Control plane.
 */
import { SerialQueue } from '../../base/serial-queue.ts'

const WAITING_MAX = 100_000

/** Partition creations of one topic that run concurrently as a single task of the queue. */
interface CreationGroup {
  readonly topic: string
  /** The partitions that are still being created. */
  readonly partitions: Set<number>
  /** Resolves when this group of creations reaches the front of the queue. Calling the resolved function lets the next task run. */
  readonly turn: Promise<() => void>
}

export class LogChanges {
  readonly #queue = new SerialQueue(WAITING_MAX)
  /** The last task in the queue, if that task is a group of partition creations that has not finished. */
  #lastGroup: CreationGroup | null = null

  /** Runs a task alone, after all earlier ones. */
  run<T>(task: () => Promise<T>): Promise<T> {
    this.#lastGroup = null
    return this.#queue.run(task)
  }

  async runCreation<T>(topic: string, partition: number, task: () => Promise<T>): Promise<T> {
    const last = this.#lastGroup
    const group = last?.topic === topic && !last.partitions.has(partition) ? last : this.#addGroup(topic)
    group.partitions.add(partition)
    const endTurn = await group.turn
    try {
      return await task()
    } finally {
      group.partitions.delete(partition)
      if (group.partitions.size === 0) {
        if (this.#lastGroup === group) this.#lastGroup = null
        endTurn()
      }
    }
  }

  /** Resolves when all earlier tasks have settled. */
  idle(): Promise<void> {
    return this.run(() => Promise.resolve())
  }

  #addGroup(topic: string): CreationGroup {
    const turn = new Promise<() => void>((begin, reject) => {
      this.#queue.run(() => new Promise<void>((end) => begin(end))).catch(reject)
    })
    this.#lastGroup = { topic, partitions: new Set(), turn }
    return this.#lastGroup
  }
}
