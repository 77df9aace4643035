/** Checks, without a cluster, that everything a restore would use is in the bucket and intact. It changes nothing. */
import type { ObjectStore } from '../env/object-store.ts'
import { groupBy } from '../base/group-by.ts'
import { forEachInParallel } from '../log/fs/parallel.ts'
import { findBatchFault } from '../records/batch-validator.ts'
import { logKey } from './layout.ts'
import { Manifests } from './manifests.ts'
import type { Part } from './manifests.ts'
import { corruptObject, isObjectLost } from './object-format.ts'
import { readOwner } from './ownership.ts'
import { batchesIn } from './remote-lookup.ts'
import { imageOf, listRestorePoints, readRestorePoint } from './restore-points.ts'
import type { PartitionCopy } from './restore-points.ts'
import { locateBlocks } from './segment-object.ts'

const PARALLEL_MAX = 8
/** For each partition; the count includes the rest. */
const PROBLEMS_MAX = 20

export interface BucketReport {
  readonly url: string
  /** The cluster that owns the prefix, or null. */
  readonly clusterId: string | null
  /** Of the newest restore point, or null. */
  readonly timestampMs: number | null
  /** Those that concern no single partition. */
  readonly problems: readonly string[]
  readonly partitions: readonly VerifiedCopy[]
}

export interface VerifiedCopy {
  readonly topic: string
  readonly partition: number
  readonly startOffset: number
  readonly endOffset: number
  readonly objectCount: number
  readonly sizeBytes: number
  readonly problemCount: number
  readonly problems: readonly string[]
}

export interface VerifyStoreOptions {
  /** Reads only the last byte of each segment object, instead of checking every batch. */
  readonly quick?: boolean | undefined
  readonly topics?: readonly string[] | undefined
}

/** @throws {ObjectStoreError} If the store cannot be used. */
export async function verifyStore(store: ObjectStore, options: VerifyStoreOptions): Promise<BucketReport> {
  const problems: string[] = []
  const orProblem = <T>(work: Promise<T>): Promise<T | null> => noting(problems, work)
  const owner = await orProblem(readOwner(store))
  const names = await listRestorePoints(store)
  if (names.length === 0) problems.push(`${store.url} has no restore point`)
  const manifests = new Manifests(store)
  const partitions: VerifiedCopy[] = []
  const seen = new Set<string>()
  for (const ofGeneration of [...groupBy(names, ({ generation }) => generation).values()].reverse()) {
    const { key } = ofGeneration.at(-1)!
    const read = await orProblem(
      readRestorePoint(store, key).then((point) => ({ point, image: imageOf(point, `${store.url}/${key}`) })),
    )
    const verify = async (copy: PartitionCopy): Promise<void> => {
      const topic = read!.image.topicsById.get(copy.topicId)?.name ?? copy.topicId
      const { directory } = copy.log
      if (directory === '' || seen.has(directory) || options.topics?.includes(topic) === false) return
      seen.add(directory)
      partitions.push({ topic, ...(await verifyCopy(manifests, copy, options.quick === true)) })
    }
    await forEachInParallel(read?.point.partitions ?? [], verify, PARALLEL_MAX)
  }
  for (const topic of options.topics ?? [])
    if (!partitions.some((copy) => copy.topic === topic))
      problems.push(`${store.url} has no copy of topic ${topic}`)
  partitions.sort((a, b) => (a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1))
  const timestampMs = names.at(-1)?.timestampMs ?? null
  return { url: store.url, clusterId: owner?.clusterId ?? null, timestampMs, problems, partitions }
}

async function verifyCopy(
  manifests: Manifests,
  { partition, log }: PartitionCopy,
  isQuick: boolean,
): Promise<Omit<VerifiedCopy, 'topic'>> {
  const { directory, startOffset, endOffset, sizeBytes } = log
  const problems: string[] = []
  let objectCount = 0
  const walk = async (): Promise<void> => {
    const manifest = await manifests.read(directory, log.manifest)
    let offset = startOffset
    for await (const segment of manifests.segments(
      directory,
      manifest,
      (part) => part.endOffset > startOffset,
    )) {
      if (segment.baseOffset > offset)
        problems.push(`Offsets ${offset} to ${segment.baseOffset - 1} were never copied`)
      const found: string[] = []
      await noting(found, verifySegment(manifests, directory, segment, isQuick))
      for (const problem of found)
        problems.push(`Offsets ${segment.baseOffset} to ${segment.endOffset - 1}: ${problem}`)
      offset = segment.endOffset
      objectCount++
    }
    if (offset < endOffset) problems.push(`Offsets ${offset} to ${endOffset - 1} were never copied`)
  }
  await noting(problems, walk())
  const found = { problemCount: problems.length, problems: problems.slice(0, PROBLEMS_MAX) }
  return { partition, startOffset, endOffset, objectCount, sizeBytes, ...found }
}

async function verifySegment(
  manifests: Manifests,
  directory: string,
  segment: Part,
  isQuick: boolean,
): Promise<void> {
  const { store } = manifests
  const key = logKey(directory, segment.name)
  const end = await store.get(key, { position: segment.sizeBytes + segment.indexBytes - 1, length: 2 })
  if (end.length !== 1) throw corruptObject(`${store.url}/${key}`, 'it has the wrong size')
  if (isQuick) return
  for (const block of await locateBlocks(manifests, directory, segment)) {
    for (const batch of batchesIn((await block.read()).bytes)) {
      const fault = findBatchFault(batch, 0, batch.length)
      if (fault !== null) throw corruptObject(`${store.url}/${key}`, fault)
    }
  }
}

/** Turns a missing or corrupt object into a problem. */
async function noting<T>(problems: string[], work: Promise<T>): Promise<T | null> {
  try {
    return await work
  } catch (error) {
    if (!isObjectLost(error)) throw error
    problems.push(error.message)
    return null
  }
}
