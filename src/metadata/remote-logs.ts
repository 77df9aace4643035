/**
 * The metadata about the bucket: whether this cluster owns it, and for each partition a pointer to the manifest of its copy. An
 * object that no committed pointer leads to is not part of any log. This metadata does not grow with the number of objects.
 */
import { OWN_TAG_FIRST } from '../protocol/schema/check.ts'
import { array, bool, int32, int64, message, struct, uuid, type Infer } from '../protocol/schema/fields.ts'
import { remoteLogShape } from '../protocol/messages/remote-logs.ts'

/** The committed state of one partition's copy. See `remoteLogShape` for the fields. */
export type RemoteLogImage = Readonly<Infer<{ readonly shape: typeof remoteLogShape }>>

export interface BucketClaim {
  /**
   * The cluster's random ID as the bucket's owner. It is not the cluster ID, because a cluster whose disks were wiped may get its
   * old cluster ID again.
   */
  readonly ownerId: string
  /**
   * A number that rises each time a cluster takes the bucket over. It is also the number of the object in the bucket that names
   * `ownerId` as the owner, and is 0 until that object exists.
   */
  readonly generation: number
  /**
   * The most recent controller runs (periods in which one controller was active), oldest first. Each run chooses a random ID in
   * memory, so a copy of this cluster continues with different IDs.
   */
  readonly runs?: readonly { readonly id: string; readonly firstTick: number }[]
  /**
   * A counter that the controller increments before it writes a heartbeat or a restore point to the bucket. Each of those stores
   * the counter and the ID of the controller's current entry in `runs`.
   */
  readonly tick?: number
  /**
   * The highest writer epoch assigned to any partition's copy in the bucket. Writer epochs tell apart the logs that write to one
   * bucket directory: see `writerEpochOf`.
   */
  readonly era?: number
  /**
   * How often `generation` was raised because an operator chose between two clusters that both claimed the bucket, or because
   * the cluster moved. No state was lost then, so `countRecoveries` leaves these out.
   */
  readonly chosenCount?: number
  /** True if this cluster only reads another cluster's bucket. */
  readonly isRehearsal?: boolean
}

export function newClaim(ownerId: string): BucketClaim {
  return { ownerId, generation: 0, runs: [], tick: 0, era: 0, chosenCount: 0, isRehearsal: false }
}

export const VERSIONS_PER_WRITER_EPOCH = 1_000_000_000
export const WRITER_EPOCHS_PER_GENERATION = 1000

/**
 * Returns the writer epoch (`era`) that a version number of a partition's copy in the bucket belongs to. After a restore or a
 * takeover of the bucket, the version jumps to the start of a new writer epoch. Several logs can therefore add objects to one
 * directory, and the version in an object's name shows which log wrote it.
 */
export function writerEpochOf(version: number): number {
  return Math.floor(version / VERSIONS_PER_WRITER_EPOCH)
}

/** Replaces the state of a partition's copy. An empty `directory` removes it. */
export const RemoteLogRecord = message(
  'RemoteLogRecord',
  { versions: '0', flexible: '0+' },
  { topicId: uuid(), partitionId: int32(), ...remoteLogShape },
)

export const BucketClaimRecord = message(
  'BucketClaimRecord',
  { versions: '0', flexible: '0+' },
  {
    ownerId: uuid(),
    generation: int32(),
    // The following fields exist from feature level 4 on.
    runs: array(struct({ id: uuid(), firstTick: int64() }), { tag: OWN_TAG_FIRST }),
    tick: int64({ tag: OWN_TAG_FIRST + 1 }),
    era: int32({ tag: OWN_TAG_FIRST + 2 }),
    isRehearsal: bool({ tag: OWN_TAG_FIRST + 3 }),
    chosenCount: int32({ tag: OWN_TAG_FIRST + 4 }),
  },
)

export const REMOTE_STORAGE_ENABLE = 'remote.storage.enable'

export const NO_REMOTE_LOG: RemoteLogImage = {
  directory: '',
  version: 0,
  manifest: '',
  startOffset: 0,
  endOffset: 0,
  lastEpoch: -1,
  sizeBytes: 0,
  isTiered: false,
  isLoading: false,
}

export function remoteLogKey(topicId: string, partition: number): string {
  return `${topicId}:${partition}`
}

export function partitionOfRemoteLog(key: string): { readonly topicId: string; readonly partition: number } {
  const [topicId, partition] = key.split(':')
  return { topicId: topicId!, partition: Number(partition) }
}

/** Whether a topic's own value of `remote.storage.enable` turns tiering on. The setting has no cluster default. */
export function enablesTiering(value: string | null | undefined): boolean {
  return value?.trim().toLowerCase() === 'true'
}
