/** The leader epochs of a stretch of a log. Within one topic ID and partition, an offset and its epoch identify a record. */

/** The first offset of an epoch within the stretch. Lists of these ascend. */
export interface EpochStart {
  readonly epoch: number
  readonly offset: number
}

/** Returns the leader epoch of the record at `offset`, or -1 if it is unknown. */
export function epochAt(starts: readonly EpochStart[], offset: number): number {
  for (let index = starts.length - 1; index >= 0; index--)
    if (starts[index]!.offset <= offset) return starts[index]!.epoch
  return -1
}

/** Returns the epochs of the offsets from `startOffset` on. */
export function epochsFrom(starts: readonly EpochStart[], startOffset: number): EpochStart[] {
  return starts.filter((_, index) => (starts[index + 1]?.offset ?? Infinity) > startOffset)
}
