/**
 * Applies committed metadata on this broker, and tracks how far it has come. A change is applied at once; the logs that it
 * creates or removes follow in the background, so that a large topic delays no election.
 *
 * Invariants:
 * - `image` shows a change in the same event-loop turn in which partitions take their new roles: a client that gets an error
 *   from a former leader and requests metadata on the same connection must not be sent back to that leader.
 *   (librdkafka 2.0 then wrote to neither the old nor the new leader.)
 * - Changes are applied in the order of the metadata log, each once, and their disk work runs in the same order.
 */
import { SerialQueue } from '../../base/serial-queue.ts'
import { EMPTY_IMAGE, type ClusterImage } from '../../metadata/cluster-image.ts'
import type { ImageDelta } from '../../metadata/image-delta.ts'

/**
 * The maximum number of changes whose disk work is queued. Each change was first synced to the same disk, so reaching this limit
 * is a bug.
 */
const WORK_WAITING_MAX = 100_000

/** The callbacks that apply a metadata change on this broker. They must not throw. */
export interface MetadataEffects {
  /** Applies the change synchronously. @returns The disk work that remains, if any. */
  readonly apply: (delta: ImageDelta) => (() => Promise<void>) | null
  /** Called when `image` or `endOffset` has advanced. */
  readonly advanced?: () => void
}

export class MetadataFollower {
  #image: ClusterImage = EMPTY_IMAGE
  readonly #effects: MetadataEffects
  readonly #queue = new SerialQueue(WORK_WAITING_MAX)
  /** The start offsets of the changes whose disk work has not ended, ascending. */
  readonly #unfinishedOffsets: number[] = []
  #waiting: { readonly isReached: () => boolean; readonly resolve: () => void }[] = []

  constructor(effects: MetadataEffects) {
    this.#effects = effects
  }

  /** The image from which responses to clients are built. */
  get image(): ClusterImage {
    return this.#image
  }

  /** The offset below which all metadata is applied on this broker, including its disk work. */
  get endOffset(): number {
    return this.#unfinishedOffsets[0] ?? this.#image.endOffset
  }

  /** Applies the next change. Resolves when its disk work has ended too. */
  async follow(delta: ImageDelta): Promise<void> {
    // Yield first: the quorum calls this in the middle of a commit, and applying a change can send requests to the quorum.
    await Promise.resolve()
    const startOffset = this.#image.endOffset
    this.#image = delta.after
    const work = this.#effects.apply(delta)
    if (work !== null) this.#unfinishedOffsets.push(startOffset)
    this.#advanced()
    if (work === null) return
    await this.#queue.run(work)
    this.#unfinishedOffsets.shift()
    this.#advanced()
  }

  /** Runs `task` after the disk work of earlier changes and before that of later ones. */
  between(task: (image: ClusterImage) => Promise<void>): Promise<void> {
    return this.#queue.run(() => task(this.#image))
  }

  /** Resolves when all metadata below `endOffset` is in effect here, including its disk work. */
  inEffect(endOffset: number): Promise<void> {
    return this.until(() => endOffset <= this.endOffset)
  }

  /** Resolves when an image is applied for which `isReached` holds. */
  async until(isReached: (image: ClusterImage) => boolean): Promise<void> {
    if (isReached(this.#image)) return
    await new Promise<void>((resolve) =>
      this.#waiting.push({ isReached: () => isReached(this.#image), resolve }),
    )
  }

  /** Resolves when the disk work of all applied changes has ended. */
  async idle(): Promise<void> {
    await this.#queue.idle()
  }

  #advanced(): void {
    const reached = this.#waiting.filter(({ isReached }) => isReached())
    this.#waiting = this.#waiting.filter((each) => !reached.includes(each))
    for (const { resolve } of reached) resolve()
    this.#effects.advanced?.()
  }
}
