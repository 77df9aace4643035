/**
 * Serves ManageBucket on the active controller. Its actions list and pin restore points, resolve a conflict between two clusters
 * that use the bucket, and release the objects kept from earlier generations (periods of ownership of the bucket) for deletion.
 */
import { sleep } from '../../base/wait.ts'
import type { Controller } from '../../controller/controller.ts'
import { outcomeOf, Rejection, SUCCESS } from '../../controller/operation.ts'
import type { Clock } from '../../env/index.ts'
import { ObjectStoreError } from '../../env/object-store.ts'
import { quote } from '../../metadata/config-table.ts'
import type { RequestOf, ResponseOf } from '../../protocol/apis.ts'
import { BucketAction } from '../../protocol/messages/remote-logs.ts'
import { findKept, type ListedPoint, type Points } from './store/kept-points.ts'
import { PIN, RIVAL_HEARTBEAT } from './store/layout.ts'
import { unlessLost } from './store/object-format.ts'
import { readHeartbeat, writeMarker } from './store/ownership.ts'
import { branchKey } from './store/restore-points.ts'
import { REHEARSAL, type BucketKeeper } from './bucket-keeper.ts'
import { silenceMsFor, type Bucket } from './bucket.ts'
import { describeSite, namesOf, type EarlierSite } from './site.ts'

const PINS_MAX = 100

type Request = RequestOf<'ManageBucket'>
type Described = ResponseOf<'ManageBucket'>['points']

export interface ActionParts {
  readonly clock: Clock
  readonly controller: Controller
  readonly bucket: Bucket
  readonly keeper: BucketKeeper
}

export async function manageBucket(
  parts: ActionParts,
  request: Request,
): Promise<ResponseOf<'ManageBucket'>> {
  const { keeper } = parts
  try {
    const refusal = keeper.findRefusal()
    if (refusal !== null) throw new Rejection(refusal.error, refusal.message)
    // Watch outside the queue, so that other actions do not wait.
    const hasRival = request.action === BucketAction.RELEASE && (await isRivalRunning(parts))
    const points = await (request.action === BucketAction.LIST
      ? list(parts)
      : keeper.runExclusively(() => change(parts, request, hasRival)))
    return { ...SUCCESS, points }
  } catch (error) {
    if (error instanceof Rejection) return { ...outcomeOf(error.error, error.message), points: [] }
    if (error instanceof ObjectStoreError)
      return { ...outcomeOf('INVALID_CONFIG', error.message), points: [] }
    throw error
  }
}

async function list(parts: ActionParts): Promise<Described> {
  const found = await parts.keeper.sweeper.catalog.read()
  return describe(parts, found, found.points)
}

async function change(
  parts: ActionParts,
  { action, pointId, retired }: Request,
  hasRival: boolean,
): Promise<Described> {
  const { bucket, keeper } = parts
  const view = await bucket.check()
  const { standing } = bucket
  if (action === BucketAction.CLAIM && ['conflict', 'displaced', 'ahead', 'behind'].includes(standing)) {
    if (await keeper.bucketLease.branch(view.owner!, true)) return []
    throw keeper.rejectClaim('claim the bucket')
  }
  if (standing === 'rehearsal') throw invalid(REHEARSAL)
  if (standing !== 'owner')
    throw invalid(bucket.findProblem() ?? 'Cannot use the bucket: it is not claimed yet')
  if (action === BucketAction.CLAIM) return []
  await keeper.bucketLease.checkSite(view)
  if (hasRival)
    throw invalid(
      'Cannot release earlier generations: another cluster with a copy of the same disks is running, and needs their records. Stop it permanently, or release nothing',
    )
  const found = await keeper.sweeper.catalog.read()
  if (action === BucketAction.RELEASE) return release(parts, found, retired)
  if (action !== BucketAction.PIN && action !== BucketAction.UNPIN)
    throw invalid(`Cannot manage the bucket: action ${action} is unknown`)
  return setPin(parts, found, pointId, action === BucketAction.PIN)
}

/**
 * Whether a cluster of an earlier generation still sends heartbeats. Their timestamps cannot tell, because clocks differ. After an
 * operator's claim, the other cluster may have yet to send its first.
 */
async function isRivalRunning({ bucket, clock }: ActionParts): Promise<boolean> {
  const heartbeat = await readHeartbeat(bucket.store, RIVAL_HEARTBEAT)
  if (heartbeat === null && ((await bucket.check()).owner?.chosenGeneration ?? 0) <= 0) return false
  await sleep(clock, silenceMsFor(heartbeat))
  return (await readHeartbeat(bucket.store, RIVAL_HEARTBEAT))?.id !== heartbeat?.id
}

async function setPin(parts: ActionParts, found: Points, id: string, isPinned: boolean): Promise<Described> {
  const { bucket, clock } = parts
  const attempted = `Cannot ${isPinned ? 'pin' : 'unpin'} ${id === '' ? 'the newest restore point' : `restore point ${quote(id)}`}`
  const point = id === '' ? found.points.at(-1) : found.points.find((each) => each.id === id)
  if (point === undefined)
    throw new Rejection(
      'RESOURCE_NOT_FOUND',
      `${attempted}: it does not exist, or has expired. "millrace cluster restore-points" lists them`,
    )
  const pinned = new Set(found.pinned)
  if (isPinned) {
    if (point.summary === null) throw invalid(`${attempted}: it is damaged`)
    if (pinned.add(point.key).size > PINS_MAX)
      throw invalid(`${attempted}: ${PINS_MAX} are pinned. Unpin one`)
    await writeMarker(bucket.store, point.key + PIN, clock.wallTimeMs())
  } else {
    pinned.delete(point.key)
    await bucket.store.remove([point.key + PIN])
  }
  return describe(parts, { ...found, pinned }, [point])
}

/**
 * Removes the branch markers, which protect the objects of earlier owners from deletion. Also removes the restore points that are
 * kept only for such a marker, or for topics that were never restored. Later cleanups (sweeps) delete their objects.
 */
async function release(parts: ActionParts, found: Points, retired: readonly string[]): Promise<Described> {
  const { bucket, controller, keeper } = parts
  const { generation } = controller.image.bucketClaim!
  if (!found.points.some((point) => point.generation === generation && point.summary !== null))
    throw invalid(
      'Cannot release earlier generations: this one has no restore point yet. Run "millrace cluster restore-point" first',
    )
  await checkRetired(parts, found, retired)
  const kept = findKept({ ...found, branches: [] }, await keeper.keepRules(generation))
  const released = found.points.filter(
    (point) => point.generation < generation && (kept.get(point.key) ?? 'unrestored') === 'unrestored',
  )
  await bucket.store.remove(released.map(({ key }) => key))
  await bucket.store.remove(found.branches.map(branchKey))
  keeper.sweeper.keepsBranches = false
  keeper.sweeper.listAll()
  return released.map((point) => describeOne(point, null))
}

/**
 * A cluster that ran elsewhere may only be stopped, and then needs the objects of its generation. Nothing in the bucket tells that
 * from a move, so the operator must name each such cluster as retired, and each generation whose site is unknown.
 */
async function checkRetired(
  { controller, keeper }: ActionParts,
  { points, branches }: Points,
  retired: readonly string[],
): Promise<void> {
  const end = Math.min(controller.image.bucketClaim!.generation - 1, branches.at(-1) ?? 0)
  const generations = new Set([...points.map(({ generation }) => generation), ...branches])
  const unnamed = new Map<string, string>()
  const demand = (description: string, names: readonly string[]): void => {
    if (!names.some((name) => retired.includes(name))) unnamed.set(description, names[0]!)
  }
  for (const number of [...generations].filter((each) => each <= end)) {
    const place = await findPlace(
      keeper,
      points.filter(({ generation }) => generation === number),
    )
    if (place === null)
      demand(`an unknown place (generation ${number} has no readable restore point)`, [
        `generation-${number}`,
      ])
    else if (place.otherSite !== null) demand(describeSite(place.otherSite), namesOf(place.otherSite))
  }
  if (unnamed.size === 0) return
  const flag = `--retired ${[...new Set([...retired, ...unnamed.values()])].join(' ')}`
  throw invalid(
    `Cannot release earlier generations: they ran at ${[...unnamed.keys()].join(' and ')}, and a cluster that is only stopped there would lose its records. On a copy, release nothing. If no cluster will start there again, pass ${flag}`,
  )
}

/** Where the last readable point was written, or null if there is none. A point can be lost after its summary was cached. */
async function findPlace(
  { bucketLease }: BucketKeeper,
  points: readonly ListedPoint[],
): Promise<{ readonly otherSite: EarlierSite | null } | null> {
  for (const { key } of points.filter(({ summary }) => summary !== null).toReversed()) {
    const place = await unlessLost(bucketLease.findOtherSite(key).then((otherSite) => ({ otherSite })))
    if (place !== null) return place
  }
  return null
}

async function describe(
  { keeper }: ActionParts,
  found: Points,
  points: readonly ListedPoint[],
): Promise<Described> {
  const kept = findKept(found, await keeper.keepRules(found.points.at(-1)?.generation ?? 0))
  return points.map((point) => describeOne(point, kept.get(point.key) ?? null))
}

function describeOne({ id, timestampMs, summary }: ListedPoint, keptFor: string | null): Described[number] {
  const topicCount = summary?.topicIds.size ?? -1
  return { id, timestampMs, keptFor, topicCount, behindCount: summary?.behindCount ?? 0 }
}

function invalid(message: string): Rejection {
  return new Rejection('INVALID_REQUEST', message)
}
