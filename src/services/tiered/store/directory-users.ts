/**
 * Decides which objects of one directory nothing uses, now or later (docs/development/faults.md O5).
 *
 * A manifest adds only objects of its own version to its predecessor. So once the basis has passed an object's version, an object
 * that no root uses will never be used again. Each era has a writer of its own, and is judged by itself.
 */
import { eraOf } from '../../../metadata/remote-logs.ts'
import { isGap } from './find-segments.ts'
import type { Root } from './kept-points.ts'
import { parseSegmentName, parseVersion } from './layout.ts'
import type { Manifests, Part } from './manifests.ts'
import { unlessLost } from './object-format.ts'

export interface Users {
  /** In the older of the sweeper's two newest restore points. */
  readonly basis: readonly Root[]
  /** In later points, and in the cluster's metadata. */
  readonly later: readonly Root[]
  /** In the other kept points, oldest first. */
  readonly older: readonly Root[]
  /** Objects of lower versions belong to a kept branch. */
  readonly firstVersion: number
  /** The highest era that the cluster has given to a copy. */
  readonly lastEra: number
}

/** `open`: a writer may still commit it. */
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

  /** @param endOffset - Of a segment, if it is known. It spares reads. @throws {ObjectStoreError} */
  async judge(name: string, endOffset = Infinity): Promise<Verdict> {
    const version = parseVersion(name)
    if (version === null || version < this.#users.firstVersion) return 'kept'
    if (!this.#isSettled(version)) return 'open'
    // The objects that only a restore point uses have the version after that of its pointer.
    for (const root of this.#roots)
      if (version <= root.version + 1 && (await this.#uses(root, name, endOffset))) return 'kept'
    return 'unused'
  }

  /** The objects of an expired root that the others may lack, each with its end offset. @returns Null if its manifest is lost. */
  async listReleased(expired: Root): Promise<[name: string, endOffset: number][] | null> {
    const { manifest: name, liveManifest, startOffset, version } = expired
    if (this.#roots.some((root) => root.manifest === name && root.startOffset <= startOffset)) return []
    const released = [name, liveManifest].map((each): [string, number] => [each, Infinity])
    // A tiered copy loses segments only at its start.
    const successor = this.#roots.find(
      (root) => root.isTiered && eraOf(root.version) === eraOf(version) && root.version >= version,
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
    const era = eraOf(version)
    const isInEra = (root: Root): boolean => eraOf(root.version) === era
    const writers = [...basis, ...later].filter(isInEra)
    if (writers.length > 0) return basis.some(isInEra) && writers.every((root) => version <= root.version)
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
    // A lost manifest is rebuilt from these objects.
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
    // Segments overlap where compaction has since merged the last batch of one with the first of the next.
    const holdsIt = (part: Part): boolean => part.baseOffset <= baseOffset && baseOffset < part.endOffset
    const first = manifest.pages[0] ?? manifest.segments[0]
    // An object that was put back may begin before the gap that it fills.
    if (first !== undefined && isGap(first) && baseOffset < first.baseOffset) return true
    for await (const part of this.#manifests.segments(this.#directory, manifest, holdsIt))
      if (part.name === name || isGap(part)) return true
    return false
  }
}
