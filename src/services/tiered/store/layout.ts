/**
 * The names of objects. Numbers are padded, so that a listing is in numeric order.
 *
 *   owners/<generation>                                     created once; the highest names the cluster that may write
 *   owners/<generation>.conflict                            two running clusters claim that generation
 *   heartbeat                                               rewritten while that cluster runs
 *   rival-heartbeat                                         rewritten while a cluster with the same disks runs, and is not the owner
 *   restore-points/<generation>-<sequence>-<timestamp>
 *   restore-points/<generation>-<sequence>-<timestamp>.pin  keeps that point
 *   restore-points/<generation>.branch                      keeps everything that was written up to that generation
 *   logs/<directory>/<base offset>-<version>-<suffix>.segment
 *   logs/<directory>/index/<version>-<suffix>.manifest      and .page
 *
 * `<directory>` is `<topic>-<partition>-<generation>-<metadata offset>`. `<version>` is that of the manifest for which the object
 * was written, and `<suffix>` is the leader epoch and a random number, so no object is ever overwritten. The tags of lineage.ts
 * may follow it.
 */
import { writerEpochOf, type RemoteLogImage } from '../../../metadata/remote-logs.ts'

export const OWNERS = 'owners/'
export const HEARTBEAT = 'heartbeat'
export const RIVAL_HEARTBEAT = 'rival-heartbeat'
export const RESTORE_POINTS = 'restore-points/'
export const CONFLICT = '.conflict'
export const PIN = '.pin'
export const BRANCH = '.branch'
export const LOGS = 'logs/'
export const INDEX = 'index/'

const DIGITS = 16

export function padded(number: number): string {
  return String(number).padStart(DIGITS, '0')
}

export function logKey(directory: string, name = ''): string {
  return `${LOGS}${directory}/${name}`
}

/** The tags that follow the suffix in the names of new objects, and record which history the objects belong to (lineage.ts). */
export interface NameMarks {
  readonly all: string
  readonly manifest: string
}

/** Names the new objects of one version of one copy. */
export class ObjectNames {
  readonly directory: string
  /** The names generated so far. */
  readonly names: string[] = []
  readonly #version: number
  readonly #suffix: () => string
  readonly #marks: NameMarks

  constructor(directory: string, version: number, suffix: () => string, marks: NameMarks) {
    this.directory = directory
    this.#version = version
    this.#suffix = suffix
    this.#marks = marks
  }

  segment(baseOffset: number): string {
    return this.#note(`${padded(baseOffset)}-${this.#version}-${this.#suffix()}${this.#marks.all}.segment`)
  }

  index(kind: 'manifest' | 'page'): string {
    const marks = this.#marks.all + (kind === 'manifest' ? this.#marks.manifest : '')
    return this.#note(`${INDEX}${this.#version}-${this.#suffix()}${marks}.${kind}`)
  }

  #note(name: string): string {
    this.names.push(name)
    return name
  }
}

/**
 * Parses a segment object's name. Like the other parsers here, it returns null for a name that Millrace does not write. Such
 * objects are left alone.
 */
export function parseSegmentName(
  name: string,
): { readonly baseOffset: number; readonly version: number } | null {
  const match = /^(\d{16})-(\d+)-[\w-]+\.segment$/.exec(name)
  return match && { baseOffset: Number(match[1]), version: Number(match[2]) }
}

/**
 * Returns the manifest version in an object's name.
 *
 * @param name - The name of a segment, manifest or page, relative to its log's directory.
 */
export function parseVersion(name: string): number | null {
  const match = /^index\/(\d+)-[\w-]+\.(manifest|page)$/.exec(name)
  return match === null ? (parseSegmentName(name)?.version ?? null) : Number(match[1])
}

/**
 * Whether the copy still uses a manifest from an earlier writer: the copy was restored, or the bucket's ownership moved to a new
 * generation, and no manifest was written for the copy since.
 */
export function isInherited({ manifest, version }: RemoteLogImage): boolean {
  return writerEpochOf(parseVersion(manifest) ?? version) < writerEpochOf(version)
}

/** @param name - The directory name as a listing returns it, with the trailing slash. */
export function parseDirectory(
  name: string,
): { readonly generation: number; readonly metadataOffset: number } | null {
  const match = /-\d+-(\d+)-(\d+)\/$/.exec(name)
  return match && { generation: Number(match[1]), metadataOffset: Number(match[2]) }
}

export interface RestorePointName {
  readonly key: string
  /** The restore point's ID, as operators type it: `<generation>-<sequence>`. */
  readonly id: string
  readonly generation: number
  readonly timestampMs: number
}

export function restorePointKey(generation: number, sequence: number, timestampMs: number): string {
  return `${RESTORE_POINTS}${padded(generation)}-${padded(sequence)}-${timestampMs}`
}

export function parseRestorePointName(name: string): RestorePointName | null {
  const match = /^(\d{16})-(\d{16})-(\d+)$/.exec(name)
  if (match === null) return null
  const generation = Number(match[1])
  const id = `${generation}-${Number(match[2])}`
  return { key: RESTORE_POINTS + name, id, generation, timestampMs: Number(match[3]) }
}
