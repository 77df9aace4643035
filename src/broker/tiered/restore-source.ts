/** Chooses the restore point, and the topics in it, that a restore request means. It changes nothing. */
import { groupBy } from '../../base/group-by.ts'
import { Rejection } from '../../controller/operation.ts'
import type { ObjectStore } from '../../env/object-store.ts'
import type { ClusterImage, TopicImage } from '../../metadata/cluster-image.ts'
import { quote } from '../../metadata/config-table.ts'
import { CONSUMER_OFFSETS_TOPIC, isInternalTopic } from '../../metadata/topic-name.ts'
import type { RequestOf } from '../../protocol/apis.ts'
import { isObjectLost } from '../../tiered/object-format.ts'
import { imageOf, listRestorePoints, readRestorePoint } from '../../tiered/restore-points.ts'
import type { PartitionCopy } from '../../tiered/restore-points.ts'

export interface SavedTopic {
  readonly saved: TopicImage
  /** By partition. */
  readonly copies: readonly PartitionCopy[]
}

export interface RestoreSource {
  readonly timestampMs: number
  /** Whether this cluster stored the restore point. */
  readonly isOwn: boolean
  readonly image: ClusterImage
  /** All topics of the restore point. */
  readonly all: readonly SavedTopic[]
  readonly topics: readonly SavedTopic[]
  readonly notes: string[]
}

/**
 * A whole cluster comes from the newest restore point of an earlier owner that has topics left to restore. Single topics come
 * from the newest point that has them all, which may be this cluster's own if they were deleted recently.
 *
 * @param ownGeneration - 0 unless this cluster owns the bucket. @throws {Rejection | ObjectStoreError}
 */
export async function findSource(
  store: ObjectStore,
  request: RequestOf<'RestoreFromBucket'>,
  current: ClusterImage,
  ownGeneration: number,
): Promise<RestoreSource> {
  const names = (await listRestorePoints(store)).reverse()
  if (names.length === 0)
    throw new Rejection(
      'RESOURCE_NOT_FOUND',
      `Cannot restore from ${store.url}: it has no restore point. Check remote.log.storage.url`,
    )
  const inUse = new Set(Array.from(current.remoteLogs.values(), ({ directory }) => directory))
  const isRestored = ({ saved, copies }: SavedTopic): boolean =>
    current.topicsById.has(saved.id) || copies.some(({ log }) => inUse.has(log.directory))
  const notes: string[] = []
  const seen = new Set<number>()
  let withoutUserTopics: RestoreSource | null = null
  for (const { key, generation, timestampMs } of names) {
    if (generation === ownGeneration ? request.topics === null : seen.has(generation)) continue
    const read = await readTopics(store, key).catch((error: unknown) => {
      if (!isObjectLost(error)) throw error
      notes.push(`${error.message}. Using an earlier restore point`)
      return null
    })
    if (read === null) continue
    seen.add(generation)
    const source = { ...read, timestampMs, notes, isOwn: generation === ownGeneration }
    if (request.topics === null) {
      const isWanted = (topic: SavedTopic): boolean =>
        !isRestored(topic) && (request.withGroups || topic.saved.name !== CONSUMER_OFFSETS_TOPIC)
      const topics = read.all.filter(isWanted)
      if (topics.some(({ saved }) => !isInternalTopic(saved.name))) return { ...source, topics }
      if (ownGeneration === 0 || topics.length > 0) withoutUserTopics ??= { ...source, topics }
      continue
    }
    const wanted = new Set(request.topics)
    const topics = read.all.filter(({ saved }) => wanted.has(saved.name) && !isInternalTopic(saved.name))
    if (topics.length === wanted.size && !topics.some(isRestored)) return { ...source, topics }
  }
  if (withoutUserTopics !== null) return withoutUserTopics
  const cause =
    request.topics === null
      ? 'it has nothing that this cluster lacks'
      : `no restore point has ${request.topics.slice(0, 10).map(quote).join(' and ')}, apart from topics that this cluster is using`
  throw new Rejection(
    'RESOURCE_NOT_FOUND',
    [`Cannot restore from ${store.url}: ${cause}`, ...notes].join('. '),
  )
}

async function readTopics(store: ObjectStore, key: string): Promise<Pick<RestoreSource, 'image' | 'all'>> {
  const point = await readRestorePoint(store, key)
  const image = imageOf(point, `${store.url}/${key}`)
  const all = [...groupBy(point.partitions, ({ topicId }) => topicId)].flatMap(([topicId, copies]) => {
    const saved = image.topicsById.get(topicId)
    return saved?.partitions.length === copies.length ? [{ saved, copies }] : []
  })
  return { image, all: all.sort((a, b) => (a.saved.name < b.saved.name ? -1 : 1)) }
}
