/**
 * What the metadata knows of the bucket: whether this cluster owns it, and for each partition one pointer to the manifest of its
 * copy. Objects that no committed pointer leads to are not part of any log. The size does not depend on the number of objects.
 */
import { OWN_TAG_FIRST } from '../protocol/schema/check.ts'
import { array, bool, int32, int64, message, struct, uuid } from '../protocol/schema/fields.ts'
import type { Infer } from '../protocol/schema/fields.ts'
import { remoteLogShape } from '../protocol/messages/remote-logs.ts'

/** The committed state of one partition's copy. See `remoteLogShape` for the fields. */
export type RemoteLogImage = Readonly<Infer<{ readonly shape: typeof remoteLogShape }>>

export interface BucketClaim {
  /** Random, and not the cluster ID: a cluster whose disks were wiped may get its old ID again. */
  readonly ownerId: string
  /** The number of the owner object that names `ownerId`; 0 until there is one. */
  readonly generation: number
  /** The latest active controllers, oldest first. Each drew its ID in memory, so a copy of this cluster continues with other IDs. */
  readonly runs?: readonly { readonly id: string; readonly firstTick: number }[]
  /** Rises before each heartbeat and restore point, which name it and their run. */
  readonly tick?: number
  /** The highest era that a copy was given. See `eraOf`. */
  readonly era?: number
  /** How many generations it has passed without losing any state, because an operator ended a conflict. */
  readonly chosenCount?: number
  /** This cluster only reads the bucket of another. */
  readonly isRehearsal?: boolean
}

export function newClaim(ownerId: string): BucketClaim {
  return { ownerId, generation: 0, runs: [], tick: 0, era: 0, chosenCount: 0, isRehearsal: false }
}

export const ERA_VERSIONS = 1_000_000_000
export const GENERATION_ERAS = 1000

/**
 * A copy that is restored, or that continues in a new generation, skips to the versions of a new era. Several logs can therefore
 * add objects to one directory, and the version in an object's name tells which of them wrote it.
 */
export function eraOf(version: number): number {
  return Math.floor(version / ERA_VERSIONS)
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
    // From level 4 on.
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
