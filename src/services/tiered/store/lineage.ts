/**
 * Which objects of a directory a manifest can have listed. It is part of the manifest's name, so it is known when the manifest is lost.
 *
 * A restored log shares its directory with the log that it came from and with other copies, and they hold different records at the
 * same offsets. So do the objects of a restore point, which leave out open transactions. Marks at the end of a suffix tell them apart:
 *
 *   -cut_<token>               on every object that was written for one restore point
 *   -from_<version>[_<token>]  on a manifest, for each earlier era: the last manifest that the log had in it
 *
 * Earlier releases read the marks as part of the suffix.
 */
import { eraOf } from '../../../metadata/remote-logs.ts'
import { parseVersion } from './layout.ts'
import type { NameMarks } from './layout.ts'

/** Keeps a name well below the 255 bytes of a file name. Objects of still earlier eras are not told apart. */
const ANCESTORS_MAX = 5

interface Ancestor {
  readonly version: number
  /** Empty unless it was written for a restore point. */
  readonly cut: string
}

/** The marks for the objects of `version`, which succeeds or replaces a manifest. @param cut - Lowercase letters and digits. */
export function marksAfter(manifest: string, version: number, cut = ''): NameMarks {
  const earlier = lineageOf(manifest).filter((ancestor) => eraOf(ancestor.version) < eraOf(version))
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
    const last = lineage.find((ancestor) => eraOf(ancestor.version) === eraOf(version))
    if (last === undefined) return version < lineage[0]!.version
    return version <= last.version && cutOf(segment) === (version === last.version ? last.cut : '')
  }
}

/** The oldest first, and the manifest itself last. */
function lineageOf(manifest: string): Ancestor[] {
  const earlier = Array.from(manifest.matchAll(/-from_(\d+)(?:_([a-z\d]+))?/g), ([, version, cut = '']) => ({
    version: Number(version),
    cut,
  }))
  return [...earlier, { version: parseVersion(manifest) ?? 0, cut: cutOf(manifest) }]
}
