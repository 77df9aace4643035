/**
 * The only place that deletes objects: expired and superseded ones, those of deleted topics, and orphans of failed uploads.
 *
 * It keeps the cluster's two newest restore points, and calls the older one the basis. An object is deleted only if it was written
 * before the basis and the basis does not use it (docs/development/faults.md O5). Nothing later can refer to such an object: each
 * manifest adds only objects of its own version to its predecessor, and a directory is never reused. So a sweep is safe beside
 * uploads, beside another sweep, and after its node or its cluster has been replaced.
 *
 * The last restore point of an earlier owner stays, with its objects, for the topics that have not been restored.
 */
import { groupBy } from '../base/group-by.ts'
import type { SerialQueue } from '../base/serial-queue.ts'
import type { ObjectStore } from '../env/object-store.ts'
import { forEachInParallel } from '../log/fs/parallel.ts'
import type { ClusterImage } from '../metadata/cluster-image.ts'
import { INDEX, logKey, LOGS, padded, parseDirectory, parseIndexVersion, parseSegmentName } from './layout.ts'
import type { RestorePointName } from './layout.ts'
import { partsOf } from './manifests.ts'
import type { Manifests, Part } from './manifests.ts'
import { isObjectLost } from './object-format.ts'
import {
  directoriesOf,
  imageOf,
  listRestorePoints,
  readRestorePoint,
  writeRestorePoint,
} from './restore-points.ts'
import type { PartitionCopy, RestorePoint } from './restore-points.ts'

const REMOVALS_MAX = 1000
const PARALLEL_MAX = 4

export interface SweeperParts {
  readonly manifests: Manifests
  readonly image: () => ClusterImage
  /** Shared with restores, which can bring a directory back into use. */
  readonly queue: SerialQueue
}

export class Sweeper {
  removedCount = 0
  readonly #parts: SweeperParts
  readonly #store: ObjectStore
  /** By directory: the basis of its last sweep. */
  #swept = new Map<string, { readonly version: number; readonly endOffset: number }>()

  constructor(parts: SweeperParts) {
    this.#parts = parts
    this.#store = parts.manifests.store
  }

  /** Makes the next sweep list every object again, which finds uploads that arrived long after they failed. */
  forget(): void {
    this.#swept = new Map()
  }

  /** @throws {ObjectStoreError} */
  async sweep(generation: number): Promise<void> {
    const basis = await this.#parts.queue.run(() => this.#sweepDirectories(generation))
    if (basis === null) return
    const copies = basis.partitions.filter(({ log }) => log.directory !== '')
    const inUse = new Set(directoriesOf(basis))
    for (const directory of this.#swept.keys()) if (!inUse.has(directory)) this.#swept.delete(directory)
    const failures: unknown[] = []
    // One damaged copy must not keep the others from being swept.
    const sweep = (copy: PartitionCopy): Promise<void> =>
      this.#sweepCopy(copy).catch((error: unknown) => {
        if (!isObjectLost(error)) throw error
        failures[0] ??= error
      })
    await forEachInParallel(copies, sweep, PARALLEL_MAX)
    if (failures.length > 0) throw failures[0]
  }

  /** @returns The basis, or null if there is none yet. */
  async #sweepDirectories(generation: number): Promise<RestorePoint | null> {
    const byGeneration = groupBy(await listRestorePoints(this.#store), (name) => name.generation)
    const own = byGeneration.get(generation) ?? []
    if (own.length < 2) return null
    const basis = await readRestorePoint(this.#store, own.at(-2)!.key)
    const newest = await readRestorePoint(this.#store, own.at(-1)!.key)
    await this.#remove(own.slice(0, -2).map(({ key }) => key))
    const kept = new Set([...directoriesOf(basis), ...directoriesOf(newest)])
    for (const [earlier, names] of byGeneration)
      if (earlier < generation)
        for (const directory of await this.#trimEarlier(names, basis)) kept.add(directory)
    for (const { directory } of this.#parts.image().remoteLogs.values()) kept.add(directory)
    for await (const { name } of this.#store.list(LOGS)) {
      const created = parseDirectory(name)
      if (created === null || created.generation > generation || kept.has(name.slice(0, -1))) continue
      if (created.generation === generation && created.metadataOffset >= basis.metadataOffset) continue
      for (const directory of [LOGS + name + INDEX, LOGS + name])
        await this.#removeListed(directory, '', (object) => !object.endsWith('/'))
    }
    return basis
  }

  /** Takes the topics that this cluster has restored out of an earlier owner's last point. @returns The directories that remain. */
  async #trimEarlier(names: readonly RestorePointName[], basis: RestorePoint): Promise<string[]> {
    const { point, key } = await this.#readNewest(names)
    const adopted = new Set(directoriesOf(basis))
    const url = `${this.#store.url}/${key}`
    const [saved, current] = [imageOf(point, url), this.#parts.image()]
    const remaining = [...groupBy(point.partitions, ({ topicId }) => topicId)].flatMap(
      ([topicId, copies]) => {
        const directories = directoriesOf({ ...point, partitions: copies })
        const hasNamesake = current.topicsByName.has(saved.topicsById.get(topicId)?.name ?? '')
        const isRestored =
          directories.length === 0 ? hasNamesake : directories.some((each) => adopted.has(each))
        return isRestored ? [] : copies
      },
    )
    const isChanged = remaining.length < point.partitions.length
    if (isChanged || remaining.length === 0)
      await this.#remove(names.map((name) => name.key).filter((other) => other !== key))
    if (remaining.length === 0) await this.#remove([key])
    else if (isChanged) await writeRestorePoint(this.#store, key, { ...point, partitions: remaining })
    return directoriesOf({ ...point, partitions: remaining })
  }

  /** As a restore does, it falls back to the previous point if the newest is damaged. */
  async #readNewest(names: readonly RestorePointName[]): Promise<{ point: RestorePoint; key: string }> {
    const { key } = names.at(-1)!
    try {
      return { point: await readRestorePoint(this.#store, key), key }
    } catch (error) {
      if (!isObjectLost(error) || names.length === 1) throw error
      return this.#readNewest(names.slice(0, -1))
    }
  }

  async #sweepCopy({ log, liveManifest }: PartitionCopy): Promise<void> {
    const { directory, version } = log
    const previous = this.#swept.get(directory)
    if (previous?.version === version) return
    const { manifests } = this.#parts
    const manifest = await manifests.read(directory, liveManifest)
    const parts = partsOf(manifest)
    const used = new Set([liveManifest, ...manifest.pages.map(({ name }) => name)])
    await this.#removeListed(
      logKey(directory, INDEX),
      '',
      (name) => (parseIndexVersion(name) ?? Infinity) <= version && !used.has(INDEX + name),
    )
    const isGarbage = async (name: string): Promise<boolean> => {
      const segment = parseSegmentName(name)
      if (segment === null || segment.version > version) return false
      // Segments overlap where compaction has since merged the last batch of one with the first of the next.
      const { baseOffset } = segment
      const holdsIt = (part: Part): boolean => part.baseOffset <= baseOffset && baseOffset < part.endOffset
      for await (const part of manifests.segments(directory, manifest, holdsIt))
        if (part.name === name) return false
      return true
    }
    // A tiered copy changes only at its two ends, so the objects in between need not be listed again.
    const firstOffset = parts[0]?.baseOffset ?? Infinity
    const fromOffset = log.isTiered && previous !== undefined && parts.length > 0 ? previous.endOffset : 0
    if (fromOffset > 0) await this.#removeListed(logKey(directory), '', isGarbage, padded(firstOffset))
    await this.#removeListed(logKey(directory), fromOffset > 0 ? padded(fromOffset) : '', isGarbage)
    this.#swept.set(directory, { version, endOffset: parts.at(-1)?.endOffset ?? 0 })
  }

  async #removeListed(
    directory: string,
    startAfter: string,
    isGarbage: (name: string) => boolean | Promise<boolean>,
    endBefore?: string,
  ): Promise<void> {
    const keys: string[] = []
    for await (const { name } of this.#store.list(directory, startAfter)) {
      if (endBefore !== undefined && name >= endBefore) break
      if (await isGarbage(name)) keys.push(directory + name)
      if (keys.length === REMOVALS_MAX) await this.#remove(keys.splice(0))
    }
    await this.#remove(keys)
  }

  async #remove(keys: readonly string[]): Promise<void> {
    if (keys.length === 0) return
    await this.#store.remove(keys)
    this.removedCount += keys.length
  }
}
