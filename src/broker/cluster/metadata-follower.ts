/**
 * Puts committed metadata into effect on this broker, one change after the other, and says how far it has come.
 *
 * Invariants:
 * - Whoever reads `image` finds every partition it names served here or marked as not servable: a change is prepared before
 *   it shows.
 * - It shows before anybody is answered because of it: a client that is told of a lost leader and asks for the new one on the
 *   same connection must not be sent back to the old. (librdkafka 2.0 then wrote to neither, for ever.)
 *   Deleted topics are the exception: their names must be free before the change is prepared, so a client that is told that one
 *   is gone may be shown it once more.
 * - Deltas are applied in the order of the metadata log, each once.
 */
import { SerialQueue } from '../../base/serial-queue.ts'
import { EMPTY_IMAGE } from '../../metadata/cluster-image.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import type { ImageDelta } from '../../metadata/image-delta.ts'

/** Deltas that may wait. Each came from a committed append, and those wait for the disk: a defect if ever reached. */
const DELTAS_WAITING_MAX = 100_000

/** What a change does on this broker. Nothing of it may throw. */
export interface MetadataEffects {
  /** Does what takes time and must be done before the change shows. */
  readonly prepare: (delta: ImageDelta) => Promise<void>
  /** Puts it into effect in the turn in which it shows; resolves when what takes longer is done, too. */
  readonly apply: (delta: ImageDelta) => Promise<void>
  /** Is told of it in the turn in which it is in effect. */
  readonly applied?: (delta: ImageDelta) => void
}

export class MetadataFollower {
  #image: ClusterImage = EMPTY_IMAGE
  #inEffect: ClusterImage = EMPTY_IMAGE
  readonly #effects: MetadataEffects
  readonly #queue = new SerialQueue(DELTAS_WAITING_MAX)
  #waiting: { readonly isReached: (image: ClusterImage) => boolean; readonly resolve: () => void }[] = []

  constructor(effects: MetadataEffects) {
    this.#effects = effects
  }

  /** What clients are told. */
  get image(): ClusterImage {
    return this.#image
  }

  /** All metadata below it are in effect here. */
  get endOffset(): number {
    return this.#inEffect.endOffset
  }

  /** Takes the next change; resolves when it is in effect. */
  follow(delta: ImageDelta): Promise<void> {
    return this.#queue.run(async () => {
      await this.#effects.prepare(delta)
      this.#image = delta.after
      await this.#effects.apply(delta)
      this.#inEffect = delta.after
      this.#effects.applied?.(delta)
      const reached = this.#waiting.filter(({ isReached }) => isReached(delta.after))
      this.#waiting = this.#waiting.filter((each) => !reached.includes(each))
      for (const { resolve } of reached) resolve()
    })
  }

  /** Runs `task` between two changes; resolves when it is done. */
  between(task: (image: ClusterImage) => Promise<void>): Promise<void> {
    return this.#queue.run(() => task(this.#image))
  }

  /** Resolves when all metadata below `endOffset` is in effect here. */
  async inEffect(endOffset: number): Promise<void> {
    await this.until((image) => endOffset <= image.endOffset)
  }

  /** Resolves when metadata are in effect here of which `isReached` holds. */
  async until(isReached: (image: ClusterImage) => boolean): Promise<void> {
    if (isReached(this.#inEffect)) return
    await new Promise<void>((resolve) => this.#waiting.push({ isReached, resolve }))
  }

  /** Resolves when everything taken so far is in effect. */
  async idle(): Promise<void> {
    await this.#queue.idle()
  }
}
