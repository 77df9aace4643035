/** A restore point is one object with a cluster's metadata and a consistent cut through the copies of its partitions. */
import type { ObjectStore } from '../../../env/object-store.ts'
import type { ClusterImage } from '../../../metadata/cluster-image.ts'
import { MetadataError } from '../../../metadata/metadata-error.ts'
import { decodeSnapshot } from '../../../metadata/snapshot.ts'
import { partitionCopyShape } from '../../../protocol/messages/remote-logs.ts'
import { OWN_TAG_FIRST } from '../../../protocol/schema/check.ts'
import {
  array,
  bool,
  bytes,
  int32,
  int64,
  message,
  string,
  struct,
  uuid,
  type Infer,
} from '../../../protocol/schema/fields.ts'
import {
  BRANCH,
  padded,
  parseRestorePointName,
  PIN,
  RESTORE_POINTS,
  type RestorePointName,
} from './layout.ts'
import { corruptObject, encodeObject, FORMAT, readObject } from './object-format.ts'
import { historyShape, siteShape, writeMarker } from './ownership.ts'

const RestorePointObject = message('RestorePoint', FORMAT, {
  clusterId: string(),
  metadataOffset: int64(),
  metadata: array(bytes()), // the records of a metadata snapshot
  partitions: array(struct(partitionCopyShape)), // every partition of the topics that can be restored
  // The point's position in the cluster's history; from feature level 4 on.
  place: struct(historyShape, { tag: OWN_TAG_FIRST, nullable: '0+', fallback: null }),
  // The partitions whose entries above are older than this point.
  behind: array(
    struct({
      topicId: uuid(),
      partition: int32(),
      completeToMs: int64(), // the time up to which the partition is complete, or -1
      cause: string({ nullable: '0+' }), // why it is behind; null if it is only held back for consistency with another partition
      isLinked: bool(), // whether transactions have written to it since its entry
      newest: struct(partitionCopyShape, { nullable: '0+' }), // a newer copy, which has more records but may be inconsistent
    }),
    { tag: OWN_TAG_FIRST + 1 },
  ),
  // The controller's default values for the topic configs that a restore keeps; from feature level 5 on.
  topicDefaults: array(struct({ name: string(), value: string() }), { tag: OWN_TAG_FIRST + 2 }),
  // Where the cluster ran; from release 0.9.0 on.
  site: struct(siteShape, { tag: OWN_TAG_FIRST + 3, nullable: '0+', fallback: null }),
})

export type RestorePoint = Infer<typeof RestorePointObject>
export type PartitionCopy = RestorePoint['partitions'][number]

export type BehindPartition = RestorePoint['behind'][number]

export interface PointListing {
  /** The restore points, oldest first. */
  readonly names: readonly RestorePointName[]
  /** The keys of the pinned points. */
  readonly pinned: ReadonlySet<string>
  /**
   * The generations (periods of ownership of the bucket) that have a branch marker, ascending. The marker protects everything
   * written in or before its generation from deletion.
   */
  readonly branches: readonly number[]
}

/** Lists the restore points in the bucket. Like all functions in this file, it rejects with `ObjectStoreError`. */
export async function listRestorePoints(store: ObjectStore): Promise<PointListing> {
  const names: RestorePointName[] = []
  const pinned = new Set<string>()
  const branches: number[] = []
  for await (const { name } of store.list(RESTORE_POINTS)) {
    const parsed = parseRestorePointName(name)
    const generation = Number.parseInt(name, 10)
    if (parsed !== null) names.push(parsed)
    else if (name.endsWith(PIN)) pinned.add(RESTORE_POINTS + name.slice(0, -PIN.length))
    else if (RESTORE_POINTS + name === branchKey(generation)) branches.push(generation)
  }
  return { names, pinned, branches }
}

export function branchKey(generation: number): string {
  return RESTORE_POINTS + padded(generation) + BRANCH
}

/**
 * Writes a branch marker, which protects everything written up to a generation (period of ownership of the bucket) from deletion
 * until an operator releases it.
 */
export function keepBranch(store: ObjectStore, generation: number, nowMs: number): Promise<void> {
  return writeMarker(store, branchKey(generation), nowMs)
}

export function readRestorePoint(store: ObjectStore, key: string): Promise<RestorePoint> {
  return readObject(store, key, RestorePointObject)
}

export function writeRestorePoint(store: ObjectStore, key: string, point: RestorePoint): Promise<void> {
  return store.put(key, [encodeObject(RestorePointObject, point)])
}

export function imageOf(point: RestorePoint, url: string): ClusterImage {
  try {
    return decodeSnapshot(point.metadata, point.metadataOffset, 0)
  } catch (error) {
    throw error instanceof MetadataError ? corruptObject(url, error.message) : error
  }
}

/** Every copy that a restore from the point can use. */
export function copiesOf({ partitions, behind }: RestorePoint): PartitionCopy[] {
  return [...partitions, ...behind.flatMap(({ newest }) => newest ?? [])].filter(
    ({ log }) => log.directory !== '',
  )
}
