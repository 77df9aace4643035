/**
 * The offsets of one log and the only transitions that change them.
 *
 * Invariant, asserted by the transitions: `durableEnd`, `recoveryPoint` and `cleanedEnd` never exceed `end`.
 * `start` exceeds `end` only between `rollBackTo` and the truncation that follows it. Data plane.
 */
import { assert } from '../../base/assert.ts'

export class LogOffsets {
  #start: number
  #end: number
  #durableEnd: number
  #recoveryPoint: number
  #cleanedEnd: number
  #exposedEnd = 0

  /** For a recovered log, all of which is durable. */
  constructor(found: Readonly<Record<'start' | 'end' | 'recoveryPoint' | 'cleanedEnd', number>>) {
    this.#start = found.start
    this.#end = found.end
    this.#durableEnd = found.end
    this.#recoveryPoint = Math.min(found.recoveryPoint, found.end)
    this.#cleanedEnd = Math.min(found.cleanedEnd, found.end)
  }

  /** The first readable offset. */
  get start(): number {
    return this.#start
  }

  /** The offset of the next record. */
  get end(): number {
    return this.#end
  }

  /** Records below this offset may be acknowledged. */
  get durableEnd(): number {
    return this.#durableEnd
  }

  /** Records below this offset are synced, and recovery does not check them. */
  get recoveryPoint(): number {
    return this.#recoveryPoint
  }

  /** Records below this offset are compacted; 0 if unknown. A wrong value only costs space: see `compaction-pass.ts`. */
  get cleanedEnd(): number {
    return this.#cleanedEnd
  }

  /** The end of the records that other replicas may have. Rolling back below this offset requires a new leader epoch. */
  get exposedEnd(): number {
    return this.#exposedEnd
  }

  advanceEnd(offset: number): void {
    assert(offset > this.#end, 'An append must advance the log end offset')
    this.#end = offset
  }

  /** @returns Whether the offset moved. */
  advanceDurableEnd(offset: number): boolean {
    if (offset <= this.#durableEnd) return false
    this.#durableEnd = offset
    this.#check()
    return true
  }

  /** Advances the log start offset, at most to the log end offset. @returns Whether it moved. */
  advanceStart(offset: number): boolean {
    const start = Math.min(offset, this.#end)
    if (start <= this.#start) return false
    this.#start = start
    return true
  }

  expose(endOffset: number): void {
    if (endOffset > this.#exposedEnd) this.#exposedEnd = endOffset
  }

  checkpointAt(offset: number): void {
    this.#recoveryPoint = offset
    this.#check()
  }

  /** Records how far the log is compacted. Capped at the log end offset, because the log may have been truncated during the pass. */
  cleanedTo(offset: number): void {
    this.#cleanedEnd = Math.min(offset, this.#end)
  }

  /** @returns Whether it moved. The caller must then save it before removing any bytes (docs/development/faults.md D6). */
  lowerRecoveryPoint(offset: number): boolean {
    if (offset >= this.#recoveryPoint) return false
    this.#recoveryPoint = offset
    return true
  }

  /** Drops records that were never written. */
  rollBackTo(offset: number): void {
    assert(offset >= this.#durableEnd, 'A rollback must not drop durable records')
    this.truncateTo(Math.min(this.#end, offset))
  }

  /** Lowers the end offsets to `offset`. Call `lowerRecoveryPoint` first. */
  truncateTo(offset: number): void {
    this.#end = offset
    this.#durableEnd = Math.min(this.#durableEnd, offset)
    this.#cleanedEnd = Math.min(this.#cleanedEnd, offset)
    this.#exposedEnd = Math.min(this.#exposedEnd, offset)
    this.#check()
  }

  /** Empties the log, which continues at `offset`. Call `lowerRecoveryPoint` first. */
  restartAt(offset: number): void {
    this.#start = offset
    this.#durableEnd = offset
    this.truncateTo(offset)
  }

  #check(): void {
    assert(this.#durableEnd <= this.#end, 'The durable end offset must not exceed the log end offset')
    assert(this.#recoveryPoint <= this.#end, 'The recovery point must not exceed the log end offset')
    assert(this.#cleanedEnd <= this.#end, 'The cleaned end offset must not exceed the log end offset')
  }
}
