/**
 * Replays the committed metadata log into the image that this node reads. Control plane.
 *
 * Invariants:
 * - `image` is the replay of exactly the records below `image.endOffset`, all of which are committed.
 * - Followers get every change once and in order; each delta starts where the last one ended.
 */
import { assert } from '../base/assert.ts'
import { EMPTY_IMAGE, type ClusterImage } from '../metadata/cluster-image.ts'
import { ImageBuilder } from '../metadata/image-builder.ts'
import { compareImages, type ImageDelta } from '../metadata/image-delta.ts'
import { decodeMetadataRecord, type MetadataRecord } from '../metadata/records.ts'
import { decodeSnapshot, encodeSnapshot } from '../metadata/snapshot.ts'
import type { CommittedBatch, QuorumError, QuorumListener, QuorumSnapshot } from '../raft/metadata-quorum.ts'

/**
 * The number of deleted topic IDs to remember. Each takes about 60 bytes in a snapshot. The logs of a forgotten topic are set
 * aside instead of removed.
 */
const DELETED_TOPICS_MAX = 10_000

export class MetadataLoader implements QuorumListener {
  #image: ClusterImage = EMPTY_IMAGE
  /** The IDs of deleted topics, oldest first. */
  readonly #deletedTopicIds = new Set<string>()
  readonly #followers: ((delta: ImageDelta) => void)[] = []
  /** Called after the image has changed; set by the controller. */
  onImage: (image: ClusterImage) => void = () => undefined
  onRolledBack: (fromOffset: number) => void = () => undefined
  onFailed: (error: QuorumError) => void = () => undefined

  /** The newest committed image. */
  get image(): ClusterImage {
    return this.#image
  }

  /** The IDs of the most recently deleted topics. They are not part of the image, because a snapshot of an earlier release lacks them. */
  get deletedTopicIds(): ReadonlySet<string> {
    return this.#deletedTopicIds
  }

  /** Calls `follower` with the current state, as one delta from the empty image, and then with each change. */
  follow(follower: (delta: ImageDelta) => void): void {
    this.#followers.push(follower)
    if (this.#image !== EMPTY_IMAGE) follower(compareImages(EMPTY_IMAGE, this.#image))
  }

  onSnapshot(snapshot: QuorumSnapshot): void {
    const before = this.#image
    assert(
      snapshot.endOffset >= before.endOffset,
      'Cannot load a snapshot that is older than the current image',
    )
    const image = decodeSnapshot(snapshot.records, snapshot.endOffset, snapshot.epoch, (record) =>
      this.#noteDeletion(record),
    )
    this.#publish(image, () => compareImages(before, image))
  }

  onCommit(batch: CommittedBatch): void {
    assert(
      batch.baseOffset === this.#image.endOffset,
      `The next metadata batch must start at offset ${this.#image.endOffset}, not ${batch.baseOffset}`,
    )
    const builder = new ImageBuilder(this.#image)
    for (const bytes of batch.records) {
      const record = decodeMetadataRecord(bytes)
      builder.replay(record)
      this.#noteDeletion(record)
    }
    const { image, delta } = builder.finish(batch.endOffset, batch.epoch)
    this.#publish(image, () => delta)
  }

  takeSnapshot(): QuorumSnapshot {
    const image = this.#image
    return {
      endOffset: image.endOffset,
      epoch: image.epoch,
      records: encodeSnapshot(image, [...this.#deletedTopicIds]),
    }
  }

  #noteDeletion(record: MetadataRecord): void {
    if (record.kind !== 'removeTopic') return
    const ids = this.#deletedTopicIds.add(record.topicId)
    if (ids.size > DELETED_TOPICS_MAX) ids.delete(ids.values().next().value!)
  }

  #publish(image: ClusterImage, delta: () => ImageDelta): void {
    this.#image = image
    this.onImage(image)
    if (this.#followers.length === 0) return
    const change = delta()
    for (const follower of this.#followers) follower(change)
  }
}
