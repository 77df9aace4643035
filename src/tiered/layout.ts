/**
 * The names of objects. Numbers are padded, so that a listing is in numeric order.
 *
 *   owners/<generation>                                     created once; the highest names the cluster that may write
 *   heartbeat                                               rewritten while that cluster runs
 *   restore-points/<generation>-<sequence>-<timestamp>
 *   logs/<directory>/<base offset>-<version>-<suffix>.segment
 *   logs/<directory>/index/<version>-<suffix>.manifest      and .page
 *
 * `<directory>` is `<topic>-<partition>-<generation>-<metadata offset>`. `<version>` is that of the manifest for which the object
 * was written, and `<suffix>` is the leader epoch and a random number, so no object is ever overwritten.
 */

export const OWNERS = 'owners/'
export const HEARTBEAT = 'heartbeat'
export const RESTORE_POINTS = 'restore-points/'
export const LOGS = 'logs/'
export const INDEX = 'index/'

const DIGITS = 16

export function padded(number: number): string {
  return String(number).padStart(DIGITS, '0')
}

export function logKey(directory: string, name = ''): string {
  return `${LOGS}${directory}/${name}`
}

/** Names the new objects of one version of one copy. */
export class ObjectNames {
  readonly directory: string
  readonly #version: number
  readonly #suffix: () => string

  constructor(directory: string, version: number, suffix: () => string) {
    this.directory = directory
    this.#version = version
    this.#suffix = suffix
  }

  segment(baseOffset: number): string {
    return `${padded(baseOffset)}-${this.#version}-${this.#suffix()}.segment`
  }

  index(kind: 'manifest' | 'page'): string {
    return `${INDEX}${this.#version}-${this.#suffix()}.${kind}`
  }
}

/** The parsers return null for a name that Millrace does not write. Such objects are left alone. */
export function parseSegmentName(
  name: string,
): { readonly baseOffset: number; readonly version: number } | null {
  const match = /^(\d{16})-(\d+)-[\w-]+\.segment$/.exec(name)
  return match && { baseOffset: Number(match[1]), version: Number(match[2]) }
}

export function parseIndexVersion(name: string): number | null {
  const match = /^(\d+)-[\w-]+\.(manifest|page)$/.exec(name)
  return match && Number(match[1])
}

/** @param name - As listed, with the slash. */
export function parseDirectory(
  name: string,
): { readonly generation: number; readonly metadataOffset: number } | null {
  const match = /-\d+-(\d+)-(\d+)\/$/.exec(name)
  return match && { generation: Number(match[1]), metadataOffset: Number(match[2]) }
}

export interface RestorePointName {
  readonly key: string
  readonly generation: number
  readonly timestampMs: number
}

export function restorePointKey(generation: number, sequence: number, timestampMs: number): string {
  return `${RESTORE_POINTS}${padded(generation)}-${padded(sequence)}-${timestampMs}`
}

export function parseRestorePointName(name: string): RestorePointName | null {
  const match = /^(\d{16})-\d{16}-(\d+)$/.exec(name)
  return match && { key: RESTORE_POINTS + name, generation: Number(match[1]), timestampMs: Number(match[2]) }
}
