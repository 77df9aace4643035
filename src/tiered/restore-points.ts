/** A restore point is one object with a cluster's metadata and a consistent cut through the copies of its partitions. */
import type { ObjectStore } from '../env/object-store.ts'
import type { ClusterImage } from '../metadata/cluster-image.ts'
import { MetadataError } from '../metadata/metadata-error.ts'
import { decodeSnapshot } from '../metadata/snapshot.ts'
import { partitionCopyShape } from '../protocol/messages/remote-logs.ts'
import { array, bytes, int64, message, string, struct } from '../protocol/schema/fields.ts'
import type { Infer } from '../protocol/schema/fields.ts'
import { parseRestorePointName, RESTORE_POINTS } from './layout.ts'
import type { RestorePointName } from './layout.ts'
import { corruptObject, encodeObject, FORMAT, readObject } from './object-format.ts'

const RestorePointObject = message('RestorePoint', FORMAT, {
  clusterId: string(),
  metadataOffset: int64(),
  metadata: array(bytes()), // the records of a metadata snapshot
  partitions: array(struct(partitionCopyShape)), // every partition of the topics that can be restored
})

export type RestorePoint = Infer<typeof RestorePointObject>
export type PartitionCopy = RestorePoint['partitions'][number]

/** The oldest first. All functions here reject with `ObjectStoreError`. */
export async function listRestorePoints(store: ObjectStore): Promise<RestorePointName[]> {
  const names: RestorePointName[] = []
  for await (const { name } of store.list(RESTORE_POINTS)) {
    const parsed = parseRestorePointName(name)
    if (parsed !== null) names.push(parsed)
  }
  return names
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

export function directoriesOf({ partitions }: RestorePoint): string[] {
  return partitions.map(({ log }) => log.directory).filter((directory) => directory !== '')
}
