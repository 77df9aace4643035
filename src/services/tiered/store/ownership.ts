/**
 * Decides which cluster may write to a prefix of the bucket. An owner object names that cluster. Owner objects are numbered by
 * generation, and the highest generation counts. They are created with a conditional write, so if two clusters claim a prefix at
 * once, only one wins. A restore takes a prefix over by creating the next owner object.
 *
 * A clone, started from a copy of a cluster's disks, has the same owner ID. To detect clones, each heartbeat and restore point
 * records its position in the writing cluster's history. If a cluster's metadata lacks that position, a clone has used the bucket
 * since the two diverged.
 */
import { ObjectStoreError, type ObjectStore } from '../../../env/object-store.ts'
import type { BucketClaim } from '../../../metadata/remote-logs.ts'
import { OWN_TAG_FIRST } from '../../../protocol/schema/check.ts'
import {
  array,
  int32,
  int64,
  message,
  string,
  struct,
  uuid,
  type Infer,
} from '../../../protocol/schema/fields.ts'
import { CONFLICT, HEARTBEAT, OWNERS, padded } from './layout.ts'
import { encodeObject, FORMAT, readObject, unlessLost } from './object-format.ts'

export const historyShape = { generation: int32(), runId: uuid(), tick: int64() }
/** A position in a cluster's history. Objects that were written below feature level 4 have none. */
export type HistoryPosition = Infer<{ readonly shape: typeof historyShape }>

export const siteShape = {
  // The active controller, and where it runs.
  nodeId: int32(),
  machine: string(),
  namespace: string(),
  directory: string(),
  addresses: array(struct({ nodeId: int32(), host: string(), port: int32() })), // of all nodes
}
/** Where a cluster runs. Heartbeats that were written before release 0.9.0 have none. */
export type Site = Infer<{ readonly shape: typeof siteShape }>

const OwnerObject = message('BucketOwner', FORMAT, {
  ownerId: uuid(),
  clusterId: string(),
  runId: uuid({ tag: OWN_TAG_FIRST }), // the ID of the controller's term (run) that started this period of bucket ownership, if the owner ID stayed the same
  chosenGeneration: int32({ tag: OWN_TAG_FIRST + 1 }), // the last period of ownership (generation) that an operator awarded to one of several competing clusters
})
const HeartbeatObject = message('BucketHeartbeat', FORMAT, {
  id: uuid(),
  timestampMs: int64(),
  periodMs: int32(),
  place: struct(historyShape, { tag: OWN_TAG_FIRST, nullable: '0+', fallback: null }),
  site: struct(siteShape, { tag: OWN_TAG_FIRST + 1, nullable: '0+', fallback: null }),
})
const MarkerObject = message('BucketMarker', FORMAT, { timestampMs: int64() })

export interface Owner extends Readonly<Infer<typeof OwnerObject>> {
  readonly generation: number
  readonly hasConflict: boolean
}

export interface Heartbeat {
  /** A random ID that is new for each heartbeat. */
  readonly id: string
  readonly timestampMs: number
  readonly periodMs: number
  readonly place: HistoryPosition | null
  readonly site: Site | null
}

export interface BucketView {
  readonly owner: Owner | null
  readonly heartbeat: Heartbeat | null
}

/**
 * The bucket's ownership state, as this cluster sees it:
 * - `foreign`: another cluster owns the prefix, or this cluster has not committed its claim yet.
 * - `behind`: a cluster with the same origin has used the bucket, and may still be running.
 * - `conflict`: that other cluster is running.
 * - `displaced`: an operator chose that other cluster as the owner.
 * - `ahead`: the bucket lacks this cluster's newest owner object.
 */
export type OwnershipState =
  'owner' | 'unclaimed' | 'foreign' | 'behind' | 'conflict' | 'displaced' | 'ahead' | 'rehearsal'

export function standingOf({ owner, heartbeat }: BucketView, claim: BucketClaim | null): OwnershipState {
  if (claim?.isRehearsal === true) return 'rehearsal'
  if (owner === null) return 'unclaimed'
  if (owner.ownerId !== claim?.ownerId || claim.generation === 0) return 'foreign'
  if (owner.generation < claim.generation) return 'ahead'
  if (claim.generation < owner.chosenGeneration) return 'displaced'
  if (owner.hasConflict) return 'conflict'
  const isCurrent = owner.generation === claim.generation && isInHistory(heartbeat?.place ?? null, claim)
  return isCurrent ? 'owner' : 'behind'
}

/**
 * Whether this cluster's own history includes the position of a heartbeat or restore point, so that no clone wrote it. A position
 * from an earlier generation (period of ownership) is always accepted, because nothing depends on it any more.
 */
export function isInHistory(
  place: HistoryPosition | null,
  { generation, runs = [], tick = 0 }: BucketClaim,
): boolean {
  if (place === null || place.generation < generation) return true
  const index = runs.findIndex(({ id }) => id === place.runId)
  return index >= 0 && place.tick < (runs[index + 1]?.firstTick ?? tick + 1)
}

export function placeOf({ generation, runs = [], tick = 0 }: BucketClaim): HistoryPosition | null {
  const run = runs.at(-1)
  return run === undefined ? null : { generation, runId: run.id, tick }
}

/** @returns Null if no cluster has claimed the prefix. @throws {ObjectStoreError} */
export async function readOwner(store: ObjectStore): Promise<Owner | null> {
  let generation = 0
  let hasConflict = false
  for await (const { name } of store.list(OWNERS)) {
    if (/^\d{16}$/.test(name)) [generation, hasConflict] = [Number(name), false]
    else if (name === padded(generation) + CONFLICT) hasConflict = true
  }
  if (generation === 0) return null
  return { ...(await readObject(store, OWNERS + padded(generation), OwnerObject)), generation, hasConflict }
}

/** Tries to become the owner. @returns The owner afterwards, which may be another cluster. @throws {ObjectStoreError} */
export async function claimPrefix(
  store: ObjectStore,
  { generation, ...owner }: Pick<Owner, 'generation' | 'ownerId' | 'clusterId'> & Partial<Owner>,
): Promise<Owner | null> {
  const bytes = encodeObject(OwnerObject, owner)
  try {
    await store.put(OWNERS + padded(generation), [bytes], { ifAbsent: true })
  } catch (error) {
    if (!(error instanceof ObjectStoreError && error.code === 'OBJECT_EXISTS')) throw error
  }
  return readOwner(store)
}

/**
 * Stores a marker object, whose name alone carries the information: a conflict between clusters, a pinned restore point, or a
 * branch (earlier objects that must be kept).
 */
export function writeMarker(store: ObjectStore, key: string, nowMs: number): Promise<void> {
  return store.put(key, [encodeObject(MarkerObject, { timestampMs: Math.floor(nowMs) })])
}

export function writeHeartbeat(
  store: ObjectStore,
  heartbeat: Heartbeat,
  key: string = HEARTBEAT,
): Promise<void> {
  return store.put(key, [encodeObject(HeartbeatObject, heartbeat)])
}

export function readHeartbeat(store: ObjectStore, key: string = HEARTBEAT): Promise<Heartbeat | null> {
  return unlessLost(readObject(store, key, HeartbeatObject))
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
