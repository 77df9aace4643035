/**
 * Which cluster may write to a prefix. Owner objects are numbered and created with a conditional write, so of two clusters that
 * claim a prefix at once, one wins. The highest number counts. A restore takes a prefix over by creating the next.
 */
import { ObjectStoreError } from '../env/object-store.ts'
import type { ObjectStore } from '../env/object-store.ts'
import { int32, int64, message, string, uuid } from '../protocol/schema/fields.ts'
import { HEARTBEAT, OWNERS, padded } from './layout.ts'
import { encodeObject, FORMAT, isObjectLost, readObject } from './object-format.ts'

const OwnerObject = message('BucketOwner', FORMAT, { ownerId: uuid(), clusterId: string() })
const HeartbeatObject = message('BucketHeartbeat', FORMAT, {
  id: uuid(),
  timestampMs: int64(),
  periodMs: int32(),
})

export interface Owner {
  readonly generation: number
  readonly ownerId: string
  readonly clusterId: string
}

export interface Heartbeat {
  /** Differs each time. */
  readonly id: string
  readonly timestampMs: number
  readonly periodMs: number
}

/** @returns Null if no cluster has claimed the prefix. @throws {ObjectStoreError} */
export async function readOwner(store: ObjectStore): Promise<Owner | null> {
  let generation = 0
  for await (const { name } of store.list(OWNERS)) if (/^\d{16}$/.test(name)) generation = Number(name)
  if (generation === 0) return null
  return { ...(await readObject(store, OWNERS + padded(generation), OwnerObject)), generation }
}

/** Tries to become the owner. @returns The owner afterwards, who may be another. @throws {ObjectStoreError} */
export async function claimPrefix(
  store: ObjectStore,
  { generation, ...owner }: Owner,
): Promise<Owner | null> {
  try {
    await store.put(OWNERS + padded(generation), [encodeObject(OwnerObject, owner)], { ifAbsent: true })
  } catch (error) {
    if (!(error instanceof ObjectStoreError && error.code === 'OBJECT_EXISTS')) throw error
  }
  return readOwner(store)
}

export function writeHeartbeat(store: ObjectStore, heartbeat: Heartbeat): Promise<void> {
  return store.put(HEARTBEAT, [encodeObject(HeartbeatObject, heartbeat)])
}

export async function readHeartbeat(store: ObjectStore): Promise<Heartbeat | null> {
  try {
    return await readObject(store, HEARTBEAT, HeartbeatObject)
  } catch (error) {
    if (isObjectLost(error)) return null
    throw error
  }
}

/** A view of `store` whose writes first call `checkOwner`, which throws unless this cluster owns the prefix. */
export function guardWrites(store: ObjectStore, checkOwner: () => void): ObjectStore {
  return {
    url: store.url,
    get: (key, range) => store.get(key, range),
    list: (directory, startAfter) => store.list(directory, startAfter),
    close: () => store.close(),
    async put(key, chunks, options) {
      checkOwner()
      await store.put(key, chunks, options)
    },
    async remove(keys) {
      checkOwner()
      await store.remove(keys)
    },
  }
}
