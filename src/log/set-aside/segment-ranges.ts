/** Lists the file ranges from a position in one segment to the end of the log, for `SetAsideStore.save`. */
import type { Segment } from '../segment/segment.ts'
import type { ByteRange } from './set-aside-store.ts'

export function rangesFrom(segments: readonly Segment[], index: number, position: number): ByteRange[] {
  return segments.slice(index).map(({ path, writtenBytes }, at) => ({
    path,
    startPosition: at === 0 ? position : 0,
    endPosition: writtenBytes,
  }))
}
