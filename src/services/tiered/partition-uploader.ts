/**
 * Keeps the copy of one partition up to date, for one leader epoch. A step uploads segments, writes a manifest, and then commits
 * the pointer to it. Until that commit nothing has changed, so a step may fail at any point.
 *
 * - A tiered log is copied up to its last stable offset, and its copy has its own retention.
 * - A compacted log is copied only for restore points, while a mark (the partition's position in a cut) holds back its
 *   compaction. The copy grows by increments, and starts
 *   over when it has become wasteful, may have missed a tombstone, or holds values that compaction has erased.
 * - For a mark, the records between the stable offset and the cut go to objects that only the restore point uses.
 * - A lost manifest is rebuilt from the objects and the disk, by manifest-rebuild.ts.
 */
import type { Clock, Random } from '../../env/index.ts'
import { ObjectStoreError } from '../../env/object-store.ts'
import { writerEpochOf, NO_REMOTE_LOG, type RemoteLogImage } from '../../metadata/remote-logs.ts'
import type { TopicConfig } from '../../metadata/topic-config.ts'
import { RemoteLogStep } from '../../protocol/messages/remote-logs.ts'
import { attributesAt, isControl } from '../../records/batch-header.ts'
import { droppedBatchTest } from '../../records/dropped-transactions.ts'
import type { Partition } from '../../replication/partition.ts'
import { isGap, type Gap } from './store/find-segments.ts'
import { isInherited, logKey, ObjectNames, parseVersion } from './store/layout.ts'
import { marksAfter } from './store/lineage.ts'
import {
  EMPTY_MANIFEST,
  PAGE_SEGMENTS,
  partsOf,
  totalOf,
  type Manifest,
  type Manifests,
  type Part,
} from './store/manifests.ts'
import { isObjectLost, unlessLost } from './store/object-format.ts'
import type { PartitionCopy } from './store/restore-points.ts'
import { OBJECT_BYTES, type UploadedSegment, type UploadRange } from './store/segment-upload.ts'
import type { Mark } from '../cuts/mark.ts'
import { copyKindOf, mayBeCompacted } from './copy-kind.ts'
import { rebuildManifest, type RebuildPorts } from './manifest-rebuild.ts'
import { UploadLag } from './upload-lag.ts'
import type { RetentionParts, TopicOpinion } from '../../broker/retention-port.ts'
import { CLOCK_TOLERANCE_MS } from '../../log/cleanup/cleanup-guard.ts'

/** Bounds on one commit, so that disk space is freed steadily and partitions take turns. */
const STEP_BYTES_MAX = 2 * OBJECT_BYTES
const STEP_SEGMENTS_MAX = 32
/** The copy of a compacted log may have this many objects, plus one per MiB, before it starts over. */
const INCREMENTS_MAX = 16
const MIB = 2 ** 20
/** The longest time for which values erased by compaction stay in the copy, if `max.compaction.lag.ms` is not shorter. */
const ERASURE_MS_MAX = 7 * 86_400_000
/** The number of upload intervals between checks of the manifest. Manifests are cached, so a lost one is noticed only by reading it again. */
const CHECK_INTERVALS = 60
/** The shorter check period while objects are missing, because an operator may be putting them back. */
const GAP_CHECK_INTERVALS = 5

export interface UploaderPorts extends RetentionParts {
  readonly clock: Clock
  readonly random: Random
  readonly manifests: Manifests
  readonly delayMs: number
  readonly retentionCheckMs: number
  /** The wall-clock time that retention uses, which is protected against clock jumps. */
  readonly nowMs: () => number
  readonly configOf: (partition: Partition) => TopicConfig
  readonly erasureLagMsOf: (partition: Partition) => number
  readonly upload: (partition: Partition, names: ObjectNames, range: UploadRange) => Promise<UploadedSegment>
  /** Stores a segment object again, under a new name. */
  readonly duplicate: (names: ObjectNames, segment: Part) => Promise<Part>
  /**
   * Called after a manifest was rebuilt.
   *
   * @param gaps - The offset ranges found neither in the bucket nor on the disk.
   */
  readonly onRebuilt: (partition: Partition, gaps: readonly Gap[]) => void
  /** Reports objects that may be unused now to the sweeper, which deletes them from the bucket. */
  readonly onReplaced: (directory: string, names: readonly string[]) => void
  /** Resolves when this broker has applied the change. @throws {CommitError} */
  readonly commit: (
    partition: Partition,
    leaderEpoch: number,
    step: number,
    log: RemoteLogImage,
  ) => Promise<void>
}

/** The upload that this partition must finish for a restore point. `mark` is the partition's position in the point's consistent cut. */
export interface MarkedUpload {
  readonly mark: Mark
  /** The stable offset of the previous cut. */
  readonly previousOffset: number
  hasStarted: boolean
  copy: PartitionCopy | null
}

interface Extended {
  readonly log: RemoteLogImage
  readonly manifest: Manifest
}

export class PartitionUploader {
  readonly partition: Partition
  readonly leaderEpoch: number
  readonly lag: UploadLag
  marked: MarkedUpload | null = null
  readonly #ports: UploaderPorts
  #retentionCheckedMs = -Infinity
  /** The monotonic time at which the copy of a compacted log was last complete. */
  #syncedMs: number | null = null
  #checked: { readonly era: number; readonly atMs: number } | null = null
  #isManifestLost = false
  #hasGap = false
  /** The copy's version in the last restore point. */
  #markedVersion = -1
  /** The objects that the current upload step has written, and that no committed manifest lists yet. */
  #names: ObjectNames | null = null

  constructor(ports: UploaderPorts, partition: Partition) {
    this.#ports = ports
    this.partition = partition
    this.leaderEpoch = partition.leaderEpoch
    this.lag = new UploadLag(ports.clock)
  }

  get isLeading(): boolean {
    const { stopped, isLeader, leaderEpoch } = this.partition
    return stopped === null && isLeader && leaderEpoch === this.leaderEpoch
  }

  /**
   * Finds the next upload step, a unit of work such as uploading some segments and committing them. Call it only while this
   * broker leads the partition. @returns The step, or null if there is nothing to do. The step rejects if it cannot be completed.
   */
  findStep(): (() => Promise<void>) | null {
    const step = this.#chooseStep()
    return step && (() => this.#run(step))
  }

  async #run(step: () => Promise<void>): Promise<void> {
    try {
      await step()
    } catch (error) {
      if (!isObjectLost(error) || this.#isManifestLost) throw error
      this.#isManifestLost = true
    } finally {
      if (this.#names !== null) this.#ports.onReplaced(this.#names.directory, this.#names.names)
      this.#names = null
    }
  }

  #chooseStep(): (() => Promise<void>) | null {
    const { partition } = this
    const { remoteLog: remote, log } = partition
    const config = this.#ports.configOf(partition)
    const kind = copyKindOf(partition.topic, config)
    const isCopying = kind === 'tiered' && !config.remoteLogCopyDisable
    this.lag.update(
      isCopying ? Math.max(remote?.endOffset ?? 0, log.logStartOffset) : Infinity,
      partition.visibleEndOffset,
    )
    const marked = this.marked?.copy === null ? this.marked : null
    if (remote === null) {
      if (kind === null || (kind === 'compacted' && marked === null)) return null
      const opened = { ...NO_REMOTE_LOG, startOffset: log.logStartOffset, isTiered: kind === 'tiered' }
      return () => this.#commit(RemoteLogStep.OPEN, opened)
    }
    if (remote.isLoading) {
      if (partition.leaderState!.committableOffset(partition.minInsyncReplicas) < remote.endOffset)
        return null
      const step = remote.manifest === '' ? RemoteLogStep.REMOVE : RemoteLogStep.UPDATE
      return () => this.#commit(step, { ...remote, version: remote.version + 1, isLoading: false })
    }
    const isRetentionDue =
      this.#ports.clock.monotonicMs() - this.#retentionCheckedMs >= this.#ports.retentionCheckMs
    if (kind === null && !remote.isTiered && mayBeCompacted(partition.topic, config, this.#ports.retention))
      return isRetentionDue ? () => this.#removeIfConfirmed(remote) : null
    if (kind === null) return () => this.#commit(RemoteLogStep.REMOVE, remote)
    const isCheckDue =
      this.#checked?.era !== writerEpochOf(remote.version) ||
      this.#ports.clock.monotonicMs() - this.#checked.atMs >=
        (this.#hasGap ? GAP_CHECK_INTERVALS : CHECK_INTERVALS) * this.#ports.delayMs
    if (kind === 'tiered' && this.#isManifestLost) return () => this.#rebuild(remote, null)
    if (isCheckDue && !this.#isManifestLost) return () => this.#check(remote)
    if (kind === 'compacted') return marked && (() => this.#copyCompacted(remote, marked, config))
    // Move the start offset of the copy in the bucket to the local log start offset only if the copy is empty. Otherwise the
    // bucket's own retention decides when records leave the copy.
    if (remote.startOffset === remote.endOffset && log.logStartOffset > remote.endOffset)
      return () => this.#commit(RemoteLogStep.TRIM, { ...remote, startOffset: log.logStartOffset })
    const endOffset = isCopying ? this.#findDueEnd(remote, marked) : 0
    if (endOffset > Math.max(remote.endOffset, log.logStartOffset))
      return () => this.#copyTiered(remote, endOffset, config)
    if (marked !== null) return () => this.#finishMark(remote, marked, isCopying)
    return isRetentionDue ? () => this.#copyTiered(remote, remote.endOffset, config) : null
  }

  /**
   * Checks that the manifest can still be read. Also looks for missing objects that were put back, and for objects that a cluster
   * with another history has deleted.
   */
  async #check(remote: RemoteLogImage): Promise<void> {
    const { manifests, clock } = this.#ports
    const segments = await manifests.readAfresh(remote.directory, remote.manifest)
    // Treat the manifest as lost if the copy of a compacted log was taken over from an earlier owner of the bucket and not
    // rewritten since. That cluster may have deleted some of the copy's objects.
    if (!remote.isTiered && isInherited(remote)) this.#isManifestLost = true
    this.#hasGap = segments.some((part) => isGap(part) && part.endOffset > remote.startOffset)
    if (remote.isTiered && (this.#hasGap || isInherited(remote))) await this.#rebuild(remote, segments)
    this.#checked = { era: writerEpochOf(remote.version), atMs: clock.monotonicMs() }
  }

  /** Rebuilds the copy's manifest. @param known - The entries of the manifest, or null if it is lost. */
  async #rebuild(remote: RemoteLogImage, known: readonly Part[] | null): Promise<void> {
    const { partition } = this
    const { manifests, clock, nowMs, duplicate, onRebuilt } = this.#ports
    const names = this.#namesFor(remote)
    const localStartOffset = (): number => partition.log.logStartOffset
    const ports: RebuildPorts = {
      store: manifests.store,
      nowMs,
      localStartOffset,
      duplicate: (segment) => duplicate(names, segment),
      upload: async ({ baseOffset, endOffset }) => {
        let filled: Extended = { log: { ...remote, endOffset: baseOffset }, manifest: EMPTY_MANIFEST }
        while (Math.max(filled.log.endOffset, localStartOffset()) < endOffset)
          filled = await this.#extend(filled, names, endOffset)
        return filled.manifest.segments
      },
    }
    const rebuilt = await rebuildManifest(ports, remote, known)
    if (rebuilt === null) return
    const { segments, gaps, isSame } = rebuilt
    this.#hasGap = segments.some(isGap)
    const manifest = { ...EMPTY_MANIFEST, segments }
    await this.#publish(remote, EMPTY_MANIFEST, await this.#store({ log: remote, manifest }, names))
    this.#checked = { era: writerEpochOf(remote.version), atMs: clock.monotonicMs() }
    if (!isSame) onRebuilt(partition, gaps)
  }

  /** The offset up to which a tiered log should be copied now. */
  #findDueEnd(remote: RemoteLogImage, marked: MarkedUpload | null): number {
    if (marked !== null) return marked.mark.stableOffset
    const { lastStableOffset: stableOffset, log } = this.partition
    if (this.lag.ageMs >= this.#ports.delayMs) return stableOffset
    let closedEnd = Math.max(remote.endOffset, log.logStartOffset)
    for (
      let count = 0;
      count < STEP_SEGMENTS_MAX && log.export.segmentEndAt(closedEnd) <= stableOffset;
      count++
    )
      closedEnd = log.export.segmentEndAt(closedEnd)
    if (closedEnd > remote.endOffset) return closedEnd
    return log.export.bytesFrom(remote.endOffset) - log.export.bytesFrom(stableOffset) >= OBJECT_BYTES
      ? stableOffset
      : 0
  }

  async #copyTiered(remote: RemoteLogImage, endOffset: number, config: TopicConfig): Promise<void> {
    const { manifests, clock } = this.#ports
    const names = this.#namesFor(remote)
    const before = await manifests.read(remote.directory, remote.manifest)
    const { log, manifest } = await this.#extend({ log: remote, manifest: before }, names, endOffset)
    const checkedMs = clock.monotonicMs()
    const expiredEnd = await this.#findExpiredEnd({ log, manifest }, config)
    const startOffset = Math.max(log.startOffset, expiredEnd)
    const first = await manifests.find(log.directory, manifest, 0)
    if (log.endOffset > remote.endOffset || (first !== null && first.endOffset <= startOffset))
      await this.#publish(
        remote,
        before,
        await this.#store({ log: { ...log, startOffset }, manifest }, names),
      )
    this.#retentionCheckedMs = checkedMs
  }

  /** The offset below which both this broker and a second one consider the copy expired. */
  async #findExpiredEnd({ log, manifest }: Extended, ownConfig: TopicConfig): Promise<number> {
    const { manifests, retention } = this.#ports
    const { partition } = this
    const totalBytes = totalOf(partsOf(manifest)).sizeBytes + partition.log.export.bytesFrom(log.endOffset)
    let heldOffset = Infinity
    const endBy = async (opinions: readonly TopicOpinion[], delayMs = 0): Promise<number> => {
      let endOffset = log.startOffset
      for (const { nowMs, config } of opinions) {
        if (!config.cleanupPolicy.includes('delete')) continue
        const expiry = {
          nowMs: nowMs + delayMs,
          retentionMs: config.retentionMs >= 0 ? config.retentionMs : Infinity,
        }
        const excessBytes = config.retentionBytes >= 0 ? totalBytes - config.retentionBytes : -Infinity
        const find = (retentionMs: number): Promise<number> =>
          manifests.findExpiredEnd(log.directory, manifest, { ...expiry, retentionMs }, excessBytes)
        const expiredEnd = await find(expiry.retentionMs)
        // A hold (such as for a queue's unfinished jobs) stops retention by time, but not retention by size.
        const allowedEnd = expiredEnd > heldOffset ? Math.max(heldOffset, await find(Infinity)) : expiredEnd
        endOffset = Math.max(endOffset, allowedEnd)
      }
      return endOffset
    }
    const own = [{ nowMs: this.#ports.nowMs(), config: ownConfig }]
    heldOffset = await retention.holds.restrict(partition, await endBy(own))
    const ownEnd = await endBy(own)
    const opinions = ownEnd > log.startOffset ? await retention.opinionsOn(partition.topic) : null
    retention.noteBucketCheck(
      partition.log,
      opinions !== null && (await endBy(opinions, CLOCK_TOLERANCE_MS)) < ownEnd,
    )
    return opinions === null ? ownEnd : Math.min(ownEnd, await endBy(opinions))
  }

  /** Removes the copy of a compacted log if a second broker's default policy does not compact it either. */
  async #removeIfConfirmed(remote: RemoteLogImage): Promise<void> {
    const { retention, clock } = this.#ports
    const { topic, log } = this.partition
    const opinions = await retention.opinionsOn(topic)
    const isConfirmed =
      opinions?.some(({ config, isOfBroker }) => isOfBroker === true && copyKindOf(topic, config) === null) ??
      true
    retention.noteBucketCheck(log, !isConfirmed)
    if (isConfirmed) await this.#commit(RemoteLogStep.REMOVE, remote)
    this.#retentionCheckedMs = clock.monotonicMs()
  }

  async #copyCompacted(remote: RemoteLogImage, marked: MarkedUpload, config: TopicConfig): Promise<void> {
    const { manifests, clock } = this.#ports
    const { mark } = marked
    const read = this.#isManifestLost
      ? null
      : await unlessLost(manifests.read(remote.directory, remote.manifest))
    if (!this.isLeading) return
    const manifest = read ?? EMPTY_MANIFEST
    const startsOver =
      read === null || (!marked.hasStarted && this.#mustStartOver(remote, manifest, mark, config))
    const startOffset = Math.max(remote.startOffset, mark.startOffset)
    if (!startsOver && remote.endOffset >= mark.stableOffset && startOffset === remote.startOffset) {
      await this.#finishMark(remote, marked, true)
      this.#syncedMs = clock.monotonicMs()
      return
    }
    const from: Extended = startsOver
      ? { log: { ...remote, startOffset, endOffset: startOffset, lastEpoch: -1 }, manifest: EMPTY_MANIFEST }
      : { log: { ...remote, startOffset, endOffset: Math.max(startOffset, remote.endOffset) }, manifest }
    const names = this.#namesFor(remote)
    const next = await this.#extend(from, names, mark.stableOffset)
    const isPartial = next.log.endOffset < mark.stableOffset
    const isFirst = startsOver || remote.manifest === ''
    const startedMs = isFirst ? Math.floor(clock.wallTimeMs()) : manifest.startedMs
    const stored = await this.#store(
      { log: next.log, manifest: { ...next.manifest, isPartial, startedMs } },
      names,
    )
    // Do not commit the copy if compaction was not held back the whole time since the cut. Compaction may then have removed
    // values in favour of records after the cut.
    if (!mark.isValid) return
    await this.#publish(remote, manifest, stored)
    marked.hasStarted = true
  }

  #mustStartOver(remote: RemoteLogImage, manifest: Manifest, mark: Mark, config: TopicConfig): boolean {
    const { clock } = this.#ports
    const { log } = this.partition
    const { endOffset, lastEpoch, sizeBytes } = remote
    if (remote.startOffset === endOffset) return endOffset > mark.stableOffset
    // After an unclean election the copy may hold records that this log does not.
    const ownEpoch = log.epochEntries().findLast(({ startOffset }) => startOffset < endOffset)?.epoch
    if (manifest.isPartial || endOffset > mark.stableOffset || ownEpoch !== lastEpoch) return true
    // Compaction only shrinks a log, so a complete copy of the same size as the log holds no value that compaction has erased.
    const isIdentical = endOffset === log.logEndOffset && sizeBytes === log.sizeBytes
    const erasureMs = Math.min(this.#ports.erasureLagMsOf(this.partition), ERASURE_MS_MAX)
    if (!isIdentical && Math.abs(clock.wallTimeMs() - manifest.startedMs) >= erasureMs) return true
    if (endOffset === mark.stableOffset) return false
    const ageMs =
      this.#syncedMs === null
        ? clock.wallTimeMs() - manifest.timestampMs
        : clock.monotonicMs() - this.#syncedMs
    const count = manifest.pages.length * PAGE_SEGMENTS + manifest.segments.length
    const isWasteful = sizeBytes > 2 * log.sizeBytes + MIB || count >= INCREMENTS_MAX + sizeBytes / MIB
    return isWasteful || ageMs >= config.deleteRetentionMs / 2
  }

  /**
   * Completes the partition's copy for a restore point. By now, the regular uploads have reached the last stable offset at the
   * point's cut, unless uploads are disabled.
   */
  async #finishMark(remote: RemoteLogImage, marked: MarkedUpload, isCopying: boolean): Promise<void> {
    const { mark } = marked
    let cut: Extended = {
      log: remote,
      manifest: await this.#ports.manifests.read(remote.directory, remote.manifest),
    }
    if (
      isCopying &&
      remote.endOffset < mark.endOffset &&
      this.partition.log.logStartOffset < mark.endOffset
    ) {
      const names = this.#namesFor(remote, this.#randomToken())
      const isInDropped = droppedBatchTest(mark.dropped)
      // Leave out the batches of transactions that were open or aborted at the cut, but keep their markers. Without an abort
      // marker, a consumer would also skip the producer's next transaction.
      const isDropped = (batch: Uint8Array): boolean =>
        isInDropped(batch) && !isControl(attributesAt(batch, 0))
      while (Math.max(cut.log.endOffset, this.partition.log.logStartOffset) < mark.endOffset)
        cut = await this.#extend(cut, names, mark.endOffset, isDropped)
      cut = await this.#store(cut, names)
    }
    const { topicId, index: partition } = this.partition
    const endOffset = Math.max(cut.log.endOffset, mark.endOffset)
    const log = { ...cut.log, endOffset, lastEpoch: endOffset === cut.log.endOffset ? cut.log.lastEpoch : -1 }
    const newestTimestampMs = totalOf(partsOf(cut.manifest)).maxTimestampMs
    if (!mark.isValid) return
    this.#markedVersion = remote.version
    marked.copy = { topicId, partition, log, liveManifest: remote.manifest, newestTimestampMs }
    mark.release()
  }

  /** Uploads the segments of one step, from the end of `from` towards `endOffset`. */
  async #extend(
    from: Extended,
    names: ObjectNames,
    endOffset: number,
    isDropped?: UploadRange['isDropped'],
  ): Promise<Extended> {
    const { partition } = this
    const segments = [...from.manifest.segments]
    let { log } = from
    let bytes = 0
    for (let count = 0; count < STEP_SEGMENTS_MAX && bytes < STEP_BYTES_MAX; count++) {
      const startOffset = Math.max(log.endOffset, partition.log.logStartOffset)
      if (startOffset >= endOffset) break
      // For a tiered log, end each object at a segment boundary, so that retention in the bucket is no coarser than on disk.
      const limit = Math.min(
        endOffset,
        log.isTiered ? partition.log.export.segmentEndAt(startOffset) : Infinity,
      )
      const range = { startOffset, endOffset: limit, bytesMax: OBJECT_BYTES, isDropped }
      const uploaded = await this.#ports.upload(partition, names, range).catch((error: unknown) => {
        // Keep the segments that this step has already uploaded. If the failure persists, the next step reports it.
        if (count > 0 && error instanceof ObjectStoreError) return null
        throw error
      })
      if (uploaded === null) break
      const { part, lastEpoch } = uploaded
      // Local retention has passed the end of a compacted log's copy. Such a copy must have no gap, so its start offset moves up.
      const hasGap = !log.isTiered && startOffset > log.endOffset
      log = {
        ...log,
        startOffset: hasGap ? startOffset : log.startOffset,
        endOffset: part.endOffset,
        lastEpoch,
      }
      segments.push(part)
      bytes += part.sizeBytes
      // Stop here: the remainder of a busy active segment waits until it fills an object.
      if (
        limit === endOffset &&
        log.isTiered &&
        this.marked?.copy !== null &&
        this.lag.ageMs < this.#ports.delayMs
      )
        break
    }
    return { log, manifest: { ...from.manifest, segments } }
  }

  async #store({ log, manifest }: Extended, names: ObjectNames): Promise<Extended> {
    const timestampMs = Math.floor(this.#ports.clock.wallTimeMs())
    const written = await this.#ports.manifests.write(names, { ...manifest, timestampMs }, log.startOffset)
    const { sizeBytes } = totalOf(partsOf(written.manifest))
    return { log: { ...log, manifest: written.name, sizeBytes }, manifest: written.manifest }
  }

  async #publish(previous: RemoteLogImage, before: Manifest, { log, manifest }: Extended): Promise<void> {
    await this.#commit(RemoteLogStep.UPDATE, { ...log, version: previous.version + 1 })
    this.#ports.manifests.forget(logKey(previous.directory, previous.manifest))
    this.#isManifestLost = false
    this.#names = null
    // Report the objects that the new manifest no longer lists to the sweeper, which deletes unused objects. Objects that a
    // restore point uses need no report: the sweeper finds them when that point expires.
    const kept = new Set(partsOf(manifest).map(({ name }) => name))
    const isReplaced = ({ name, endOffset }: Part): boolean =>
      !kept.has(name) &&
      (!log.isTiered || (parseVersion(name)! > this.#markedVersion && endOffset <= log.startOffset))
    const replaced = partsOf(before).filter(isReplaced)
    this.#ports.onReplaced(previous.directory, [previous.manifest, ...replaced.map(({ name }) => name)])
  }

  #commit(step: number, log: RemoteLogImage): Promise<void> {
    return this.#ports.commit(this.partition, this.leaderEpoch, step, log)
  }

  /**
   * Creates the name generator for the objects of the copy's next version.
   * @param cut - The token that tags objects used only by a restore point.
   */
  #namesFor({ directory, version, manifest }: RemoteLogImage, cut = ''): ObjectNames {
    const suffix = (): string => `${this.leaderEpoch}-${this.#randomToken()}`
    return (this.#names = new ObjectNames(
      directory,
      version + 1,
      suffix,
      marksAfter(manifest, version + 1, cut),
    ))
  }

  #randomToken(): string {
    return this.#ports.random.below(2 ** 31).toString(36)
  }
}
