/**
 * What the metadata knows of the bucket: whether this cluster owns it, and for each partition one pointer to the manifest of its
 * copy. Objects that no committed pointer leads to are not part of any log. The size does not depend on the number of objects.
 */
import { int32, message, uuid } from '../protocol/schema/fields.ts'
import type { Infer } from '../protocol/schema/fields.ts'
import { remoteLogShape } from '../protocol/messages/remote-logs.ts'

/** The committed state of one partition's copy. See `remoteLogShape` for the fields. */
export type RemoteLogImage = Readonly<Infer<{ readonly shape: typeof remoteLogShape }>>

export interface BucketClaim {
  /** Random, and not the cluster ID: a cluster whose disks were wiped may get its old ID again. */
  readonly ownerId: string
  /** The number of the owner object that names `ownerId`; 0 until there is one. */
  readonly generation: number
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
  { ownerId: uuid(), generation: int32() },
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
