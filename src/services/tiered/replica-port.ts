/** What replicas need of the bucket: reads for consumers, the download of a restored log, and a new follower's producer state. */
import { Lanes } from '../../base/serial-queue.ts'
import { sleep } from '../../base/wait.ts'
import type { NodeParts } from '../../broker/service.ts'
import { READ_PRODUCER_STATE } from './calls.ts'
import { FileError, type Clock } from '../../env/index.ts'
import { ObjectStoreError } from '../../env/object-store.ts'
import { LogError } from '../../log/log-error.ts'
import type { LogSlice, PartitionLog, TimestampedOffset } from '../../log/partition-log.ts'
import { remoteLogKey, type RemoteLogImage } from '../../metadata/remote-logs.ts'
import type { RequestOf, ResponseOf } from '../../protocol/apis.ts'
import { errorCode } from '../../protocol/errors.ts'
import { fillerBatch } from '../../records/batch-filter.ts'
import { baseOffsetAt, batchSizeAt, lastOffsetAt } from '../../records/batch-header.ts'
import type { RemotePort, TieredReplica } from '../../replication/remote-part.ts'
import type { Manifests } from './store/manifests.ts'
import { isObjectLost } from './store/object-format.ts'
import { blocksOf, findRemoteMaxTimestamp, findRemoteTimestamp } from './store/remote-lookup.ts'
import { RemoteReader, type RemoteSource } from './store/remote-reader.ts'
import type { RemoteSettings } from '../../broker/config/remote-settings.ts'
import type { RemoteProblems } from './problems.ts'
import type { RuntimeConfig } from '../../metadata/config-runtime.ts'

const RETRY_MS = 500
/** The most concurrent downloads of restored logs, and separately the most concurrent timestamp lookups. Each holds one block in memory. */
const LANE_COUNT = 8
const LOOKUPS_WAITING_MAX = 10_000
const FILLER_OFFSETS_MAX = 2 ** 31 - 1

export interface ReplicaPortParts extends Pick<NodeParts, 'image' | 'partitions' | 'calls'> {
  readonly settings: RemoteSettings & Pick<RuntimeConfig, 'remoteFetchBytesPerSecond'>
  readonly manifests: Manifests
  readonly problems: RemoteProblems
}

export class ReplicaPort implements RemotePort {
  readonly reader: RemoteReader
  readonly #clock: Clock
  readonly #parts: ReplicaPortParts
  readonly #downloads = new Lanes(LANE_COUNT)
  readonly #lookups = new Lanes(LANE_COUNT)

  constructor(clock: Clock, parts: ReplicaPortParts) {
    this.#clock = clock
    this.#parts = parts
    this.reader = new RemoteReader(clock, parts.manifests, {
      cacheBytes: parts.settings.remoteCacheBytes,
      bytesPerSecond: () => parts.settings.remoteFetchBytesPerSecond,
      onLoaded: (source, offset, error) => this.#noteRead(source, offset, error),
    })
  }

  read(
    replica: TieredReplica,
    offset: number,
    bytesMax: number,
    atLeastOneBatch: boolean,
  ): LogSlice | Promise<LogSlice> {
    return this.reader.read(sourceOf(replica), offset, bytesMax, atLeastOneBatch)
  }

  load(replica: TieredReplica, offset: number): Promise<void> | null {
    return this.reader.load(sourceOf(replica), offset)
  }

  async findTimestamp(remote: RemoteLogImage, timestampMs: number | null): Promise<TimestampedOffset | null> {
    const { manifests, problems, settings } = this.#parts
    const deadlineMs = this.#clock.monotonicMs() + settings.remoteListOffsetsMs
    try {
      if (this.#lookups.waitingCount >= LOOKUPS_WAITING_MAX) throw overloaded()
      return await this.#lookups.run(() => {
        if (this.#clock.monotonicMs() > deadlineMs) throw overloaded()
        return timestampMs === null
          ? findRemoteMaxTimestamp(manifests, remote)
          : findRemoteTimestamp(manifests, remote, timestampMs)
      })
    } catch (error) {
      if (error instanceof ObjectStoreError) problems.report('read', remote.directory, error.message)
      throw error
    }
  }

  async download(replica: TieredReplica, isWanted: () => boolean): Promise<void> {
    const { log } = replica
    const name = `${log.topic}-${log.partition}`
    const { problems } = this.#parts
    try {
      await this.#downloads.run(() => this.#download(log, replica.remoteLog!, isWanted))
      problems.clear('load', name)
    } catch (error) {
      if (![ObjectStoreError, LogError, FileError].some((kind) => error instanceof kind)) throw error
      const remedy = isObjectLost(error)
        ? '. To continue without the rest, set remote.log.copy.disable=true on the topic'
        : ''
      const message = `Cannot load the restored partition ${name}: ${(error as Error).message}${remedy}`
      problems.report('load', name, message, () => !isWanted())
      await sleep(this.#clock, RETRY_MS)
    }
  }

  async readProducerState(replica: TieredReplica): Promise<ResponseOf<'ReadProducerState'> | null> {
    const { topicId, index: partition, leaderId, leaderEpoch } = replica
    const request = { topicId, partition, leaderEpoch }
    const response = await this.#parts.calls.toNode(leaderId, READ_PRODUCER_STATE, request)
    if (typeof response !== 'string' && response.errorCode === 0) return response
    await sleep(this.#clock, RETRY_MS)
    return null
  }

  /** Handles ReadProducerState on the partition's leader. */
  async handleReadProducerState(
    request: RequestOf<'ReadProducerState'>,
  ): Promise<ResponseOf<'ReadProducerState'>> {
    const { partitions } = this.#parts
    const found = partitions.lookup(partitions.findTopicName(request.topicId) ?? '', request.partition)
    const empty = { offset: -1, snapshot: new Uint8Array(0) }
    if (typeof found === 'string' || found.leaderEpoch !== request.leaderEpoch)
      return { ...empty, errorCode: errorCode('NOT_LEADER_OR_FOLLOWER') }
    try {
      return { errorCode: 0, ...(await found.log.export.producerStateAtStart()) }
    } catch (error) {
      if (!(error instanceof LogError || error instanceof FileError)) throw error
      return { ...empty, errorCode: errorCode('KAFKA_STORAGE_ERROR') }
    }
  }

  async #download(log: PartitionLog, remote: RemoteLogImage, isWanted: () => boolean): Promise<void> {
    if (!isWanted()) return
    const isAbandoned = this.#parts.partitions.topicConfig(log.topic).remoteLogCopyDisable
    const rest = {
      ...remote,
      manifest: isAbandoned ? '' : remote.manifest,
      startOffset: Math.max(remote.startOffset, log.logEndOffset),
    }
    for await (const block of blocksOf(this.#parts.manifests, rest)) {
      const { bytes } = await block.read()
      if (!isWanted()) return
      let at = 0
      while (lastOffsetAt(bytes, at) < Math.max(rest.startOffset, log.logEndOffset))
        at += batchSizeAt(bytes, at)
      const baseOffset = baseOffsetAt(bytes, at)
      if (log.logEndOffset < baseOffset && log.logEndOffset <= remote.startOffset)
        await log.truncateFullyAndStartAt(baseOffset)
      log.appendAsFollower(bytes.subarray(at))
      await log.checkpoint()
    }
    if (log.logEndOffset <= remote.startOffset && log.logEndOffset < remote.endOffset)
      await log.truncateFullyAndStartAt(remote.endOffset)
    while (log.logEndOffset < remote.endOffset) {
      const endOffset = Math.min(remote.endOffset, log.logEndOffset + FILLER_OFFSETS_MAX)
      log.appendAsFollower(fillerBatch(log.logEndOffset, endOffset, Math.max(0, log.latestEpoch)))
    }
    await log.checkpoint()
    if (log.durableEndOffset < remote.endOffset) throw new LogError('LOG_NO_SPACE', log.shortage)
    if (remote.startOffset > log.logStartOffset) await log.deleteRecordsBefore(remote.startOffset)
  }

  #noteRead({ logId, directory }: RemoteSource, offset: number, error: ObjectStoreError | null): void {
    const { problems, image } = this.#parts
    const place = `${directory}@${offset}`
    if (error === null) {
      problems.clear('read', directory)
      problems.clear('damage', place)
    } else if (isObjectLost(error)) {
      const isDeleted = (): boolean =>
        (image().remoteLogs.get(logId.split(' ')[0]!)?.startOffset ?? Infinity) > offset
      const remedy =
        'Put the object back, or skip its offsets: "millrace verify" with the bucket’s URL lists them'
      problems.report('damage', place, `${error.message}. ${remedy}`, isDeleted)
    } else problems.report('read', directory, error.message)
  }
}

function overloaded(): ObjectStoreError {
  return new ObjectStoreError('STORE_UNAVAILABLE', 'Cannot search the bucket: earlier lookups take too long')
}

function sourceOf({ topicId, index, remoteLog }: TieredReplica): RemoteSource {
  const { directory, manifest, endOffset } = remoteLog!
  return { logId: `${remoteLogKey(topicId, index)} ${directory}`, directory, manifest, endOffset }
}
