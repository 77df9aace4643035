/**
 * Decides which objects of one partition's directory in the bucket are unused, and will never be used again
 * (docs/development/faults.md O5).
 *
 * Terms:
 * - A root is a pointer to a manifest whose objects must be kept. Roots come from restore points and from the metadata.
 * - The basis is the older of the sweeper's two newest restore points.
 *
 * Each object is written for one manifest version. A manifest lists only objects of its own version and objects that its
 * predecessor listed. So once the basis has passed an object's version, an object that no root uses will never be used again.
 * Each era (writer epoch) has its own writer and its own range of versions, and is judged separately.
 */
import { writerEpochOf } from '../../../metadata/remote-logs.ts'
import { isGap } from './find-segments.ts'
import type { Root } from './kept-points.ts'
import { parseSegmentName, parseVersion } from './layout.ts'
import type { Manifests, Part } from './manifests.ts'
import { unlessLost } from './object-format.ts'

export interface Users {
  /** The manifest pointers in the older of the two newest restore points that this controller stored. */
  readonly basis: readonly Root[]
  /** The manifest pointers in restore points newer than that of `basis`, and in the cluster's metadata. */
  readonly later: readonly Root[]
  /** The manifest pointers in all other kept restore points, oldest first. */
  readonly older: readonly Root[]
  /**
   * The lowest manifest version whose objects may be deleted. Lower versions are protected by a branch marker, because another
   * cluster may use them.
   */
  readonly firstVersion: number
  /**
   * The highest writer epoch (era) that the cluster has assigned to a partition's copy. Each epoch has its own range of manifest
   * versions.
   */
  readonly lastEra: number
}

/** The decision about an object. `open` means that a writer may still commit it. */
export type Verdict = 'kept' | 'open' | 'unused'

export class DirectoryUsers {
  readonly #manifests: Manifests
  readonly #directory: string
  readonly #users: Users
  readonly #roots: readonly Root[]
  readonly #lostManifests = new Set<string>()

  constructor(manifests: Manifests, directory: string, users: Users) {
    this.#manifests = manifests
    this.#directory = directory
    this.#users = users
    this.#roots = [...new Set([...users.basis, ...users.older, ...users.later])]
  }

  get isEmpty(): boolean {
    return this.#roots.length === 0
  }

  /**
   * Decides whether an object is still used. @param endOffset - The segment's end offset, if known, which saves reads. @throws
   * {ObjectStoreError}
   */
  async judge(name: string, endOffset = Infinity): Promise<Verdict> {
    const version = parseVersion(name)
    if (version === null || version < this.#users.firstVersion) return 'kept'
    if (!this.#isSettled(version)) return 'open'
    // Objects that only a restore point uses have a version one higher than the point's manifest pointer.
    for (const root of this.#roots)
      if (version <= root.version + 1 && (await this.#uses(root, name, endOffset))) return 'kept'
    return 'unused'
  }

  /**
   * For a manifest pointer (root) of an expired restore point, lists the objects that no kept pointer may be using, each with its
   * end offset. @returns Null if its manifest is lost.
   */
  async listReleased(expired: Root): Promise<[name: string, endOffset: number][] | null> {
    const { manifest: name, liveManifest, startOffset, version } = expired
    if (this.#roots.some((root) => root.manifest === name && root.startOffset <= startOffset)) return []
    const released = [name, liveManifest].map((each): [string, number] => [each, Infinity])
    // Find a kept manifest of the same or a later version. Comparing start offsets with it is enough, because a tiered copy loses
    // segments only at its start.
    const successor = this.#roots.find(
      (root) =>
        root.isTiered && writerEpochOf(root.version) === writerEpochOf(version) && root.version >= version,
    )
    if (successor?.startOffset === startOffset && name === liveManifest) return released
    const isReleased = (part: Part): boolean =>
      part.baseOffset < (successor?.startOffset ?? Infinity) || parseVersion(part.name)! > version
    const read = async (): Promise<typeof released> => {
      const manifest = await this.#manifests.read(this.#directory, name)
      for (const page of manifest.pages.filter(isReleased)) released.push([page.name, Infinity])
      for await (const part of this.#manifests.segments(this.#directory, manifest, isReleased))
        released.push([part.name, part.endOffset])
      return released
    }
    return unlessLost(read())
  }

  #isSettled(version: number): boolean {
    const { basis, later, lastEra } = this.#users
    const era = writerEpochOf(version)
    const isInWriterEpoch = (root: Root): boolean => writerEpochOf(root.version) === era
    const writers = [...basis, ...later].filter(isInWriterEpoch)
    if (writers.length > 0)
      return basis.some(isInWriterEpoch) && writers.every((root) => version <= root.version)
    const isPassed = this.isEmpty || this.#roots.some((root) => root.version >= version)
    return isPassed || (basis.length > 0 && era <= lastEra)
  }

  async #uses(root: Root, name: string, endOffset: number): Promise<boolean> {
    if (name.endsWith('.manifest')) return name === root.manifest || name === root.liveManifest
    const baseOffset = parseSegmentName(name)?.baseOffset
    if (baseOffset !== undefined && (baseOffset >= root.endOffset || endOffset <= root.startOffset))
      return false
    if (this.#lostManifests.has(root.manifest)) return true
    const isListed = await unlessLost(
      baseOffset === undefined ? this.#listsPage(root, name) : this.#listsSegment(root, name, baseOffset),
    )
    if (isListed === null) this.#lostManifests.add(root.manifest)
    // If the manifest is lost, keep the object: the manifest will be rebuilt from such objects.
    return isListed ?? true
  }

  async #listsPage({ manifest, liveManifest }: Root, name: string): Promise<boolean> {
    for (const each of new Set([manifest, liveManifest]))
      if ((await this.#manifests.read(this.#directory, each)).pages.some((page) => page.name === name))
        return true
    return false
  }

  async #listsSegment(root: Root, name: string, baseOffset: number): Promise<boolean> {
    const manifest = await this.#manifests.read(this.#directory, root.manifest)
    // Segment objects can overlap: between two uploads, compaction may have merged the last batch of one object with the first
    // batch of the next.
    const holdsIt = (part: Part): boolean => part.baseOffset <= baseOffset && baseOffset < part.endOffset
    const first = manifest.pages[0] ?? manifest.segments[0]
    // Keep an object that begins before a gap in the manifest. An operator may have put it back to fill that gap.
    if (first !== undefined && isGap(first) && baseOffset < first.baseOffset) return true
    for await (const part of this.#manifests.segments(this.#directory, manifest, holdsIt))
      if (part.name === name || isGap(part)) return true
    return false
  }
}
