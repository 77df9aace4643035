/**
 * A manifest's lineage says which objects of a directory the manifest can have listed. The lineage is part of the manifest's
 * name, so it is known when the manifest is lost.
 *
 * A restored log shares its directory with the log that it came from and with other restored copies. These logs can hold
 * different records at the same offsets. The objects written for a restore point also differ, because they leave out open
 * transactions. Marks (tags) at the end of an object name's suffix tell all these apart:
 *
 *   -cut_<token>               on every object that was written for one restore point
 *   -from_<version>[_<token>]  on a manifest, for each earlier era (writer epoch): the log's last manifest in that era
 *
 * Earlier releases read the marks as part of the suffix.
 */
import { writerEpochOf } from '../../../metadata/remote-logs.ts'
import { parseVersion, type NameMarks } from './layout.ts'

/**
 * The most earlier eras (writer epochs) recorded in a manifest's name. The limit keeps the name well below the 255-byte limit of
 * a file name. Objects of older eras are not told apart.
 */
const ANCESTORS_MAX = 5

interface Ancestor {
  readonly version: number
  /** The restore point's token if the manifest was written for one; otherwise empty. */
  readonly cut: string
}

/**
 * Builds the tags that end the names of the objects of `version`, and that record their history. The new version's manifest
 * succeeds or replaces `manifest`.
 *
 * @param cut - The restore point's token, of lowercase letters and digits.
 */
export function marksAfter(manifest: string, version: number, cut = ''): NameMarks {
  const earlier = lineageOf(manifest).filter(
    (ancestor) => writerEpochOf(ancestor.version) < writerEpochOf(version),
  )
  const marks = earlier.map((each) => `-from_${each.version}${each.cut === '' ? '' : `_${each.cut}`}`)
  return { all: cut === '' ? '' : `-cut_${cut}`, manifest: marks.slice(-ANCESTORS_MAX).join('') }
}

/** The token of the restore point that an object was written for, or an empty string. */
export function cutOf(name: string): string {
  return /-cut_([a-z\d]+)/.exec(name)?.[1] ?? ''
}

/** Whether a segment can belong to the log of a manifest. */
export function lineageTest(manifest: string): (segment: string) => boolean {
  const lineage = lineageOf(manifest)
  return (segment) => {
    const version = parseVersion(segment)!
    const last = lineage.find((ancestor) => writerEpochOf(ancestor.version) === writerEpochOf(version))
    if (last === undefined) return version < lineage[0]!.version
    return version <= last.version && cutOf(segment) === (version === last.version ? last.cut : '')
  }
}

/** Parses a manifest's ancestors from its name: the oldest first, and the manifest itself last. */
function lineageOf(manifest: string): Ancestor[] {
  const earlier = Array.from(manifest.matchAll(/-from_(\d+)(?:_([a-z\d]+))?/g), ([, version, cut = '']) => ({
    version: Number(version),
    cut,
  }))
  return [...earlier, { version: parseVersion(manifest) ?? 0, cut: cutOf(manifest) }]
}
