/** The delivery state of a share partition as one cluster hands it to another. See docs/development/share-design.md. */
import { assert } from '../../base/assert.ts'
import { PackedRetries, RETRIES_MAX } from '../../queue-model/packed-retries.ts'
import { OffsetRuns } from '../../queue-model/offset-runs.ts'
import { NO_MARKS, RecordState } from '../../queue-model/record-ranges.ts'
import { array, bool, bytes, int16, int64, int8, struct, type Infer } from '../schema/fields.ts'

/** Delayed records that are tracked together; see src/services/queues/delivery/delay-spans.ts. */
export const delaySpan = struct({
  startOffset: int64(),
  endOffset: int64(),
  recordCount: int64(), // in an update, a count of 0 removes the group of delayed records that has this start offset
  dueMs: int64(),
  cutMs: int64(),
  cutOffset: int64(),
})

/**
 * A share partition's delivery state, without its acquisition locks. Every offset below `nextOffset` is finished, unless it is
 * listed in `ranges` or is a delayed record in `spans`.
 */
export const deliveryShape = {
  nextOffset: int64({ fallback: -1 }), // -1: the message has no delivery state
  deadLetteredCount: int64(),
  ranges: array(
    struct({
      startOffset: int64(),
      endOffset: int64(),
      state: int8(),
      deliveryCount: int16(),
      dueMs: int64(),
      isSuspect: bool(),
      isMoved: bool({ tag: 0 }), // an operator chose the time of this retry
    }),
  ),
  spans: array(delaySpan),
  marks: bytes({ tag: 0 }), // cancelled offsets as packed `OffsetRuns` instead of ranges; only in a response to a client that asks for them
  retries: bytes({ tag: 1 }), // records that wait for a retry, as `PackedRetries` instead of ranges; from `millrace.version` 9
}

type DecodedDelivery = Infer<{ readonly shape: typeof deliveryShape }>
export type QueueDelivery = Readonly<
  Omit<DecodedDelivery, 'marks' | 'retries'> & Partial<Pick<DecodedDelivery, 'marks' | 'retries'>>
>

const { AVAILABLE, DELAYED, REJECTED, EXHAUSTED, CANCELLED } = RecordState
const COPIED_STATES: readonly number[] = [AVAILABLE, DELAYED, REJECTED, EXHAUSTED, CANCELLED]
const DELIVERY_COUNT_MAX = 32_000

/** Returns the same delivery state, with the packed set of cancelled offsets (`marks`) converted to cancelled ranges. */
export function unpackMarks(delivery: QueueDelivery): QueueDelivery {
  const { marks = NO_MARKS } = delivery
  if (marks.length === 0) return delivery
  const cancelled = OffsetRuns.unpack(marks)
    .within({ startOffset: 0, endOffset: Infinity })
    .map((run) => ({
      ...run,
      state: CANCELLED,
      deliveryCount: 0,
      dueMs: 0,
      isSuspect: false,
      isMoved: false,
    }))
  const ranges = delivery.ranges.concat(cancelled).sort((a, b) => a.startOffset - b.startOffset)
  return { ...delivery, ranges, marks: NO_MARKS }
}

/** The most packed retries of a partition that are converted to ranges for a client or a cluster of an earlier release. */
export const UNPACKED_RETRIES_MAX = 50_000
const RETRIES_BYTES_MAX = 14 * RETRIES_MAX

/** The packed retries of a valid delivery state. */
export function retriesOf({ retries = NO_MARKS }: Pick<QueueDelivery, 'retries'>): PackedRetries {
  const table = PackedRetries.unpack(retries)
  assert(table !== null, 'The packed retries of a delivery state must be valid')
  return table
}

/** Returns the same delivery state, with its packed retries converted to delayed ranges. */
export function unpackRetries<D extends QueueDelivery>(delivery: D): D {
  if ((delivery.retries?.length ?? 0) === 0) return delivery
  const delayed = retriesOf(delivery)
    .within({ startOffset: 0, endOffset: Infinity })
    .map(({ offset, ...retry }) => ({
      startOffset: offset,
      endOffset: offset + 1,
      state: DELAYED,
      ...retry,
    }))
  const ranges = delivery.ranges.concat(delayed).sort((a, b) => a.startOffset - b.startOffset)
  return { ...delivery, ranges, retries: NO_MARKS }
}

/** Like `moveBounds`, for a set of cancelled offsets in the packed form of `OffsetRuns`. */
export function moveMarks(marks: Uint8Array, move: (offset: number) => number): Uint8Array {
  if (marks.length === 0) return marks
  const moved = new OffsetRuns()
  const runs = OffsetRuns.unpack(marks).within({ startOffset: 0, endOffset: Infinity })
  for (const run of moveBounds(runs, move)) moved.set(run, true)
  return moved.pack()
}

/**
 * Validates a delivery state.
 *
 * @returns The reason why it is invalid, or null if it is valid.
 */
export function findDeliveryProblem(delivery: QueueDelivery): string | null {
  const { nextOffset, deadLetteredCount, ranges, spans } = unpackMarks(delivery)
  const isCount = (value: number): boolean => Number.isSafeInteger(value) && value >= 0
  const isAscending = (list: typeof ranges | typeof spans): boolean =>
    list.every(
      ({ startOffset, endOffset, dueMs, ...rest }, index) =>
        [startOffset, endOffset, dueMs].every(isCount) &&
        startOffset >= (list[index - 1]?.endOffset ?? 0) &&
        startOffset < endOffset &&
        (endOffset <= nextOffset || ('state' in rest && rest.state === CANCELLED)),
    )
  if (!isCount(nextOffset) || !isCount(deadLetteredCount)) return 'an offset or a count is invalid'
  if (!isAscending(ranges) || !isAscending(spans)) return 'its ranges overlap or exceed the next offset'
  if (!spans.every(({ recordCount, cutMs, cutOffset }) => [recordCount - 1, cutMs, cutOffset].every(isCount)))
    return 'a delay span is invalid'
  const { retries: packed = NO_MARKS } = delivery
  const retries = packed.length > RETRIES_BYTES_MAX ? null : PackedRetries.unpack(packed)
  if (
    retries === null ||
    retries.count > RETRIES_MAX ||
    retries.endOffset > nextOffset ||
    !retries.isValid(DELIVERY_COUNT_MAX)
  )
    return 'its packed retries are invalid'
  const isValid = ranges.every(
    ({ state, deliveryCount }) =>
      COPIED_STATES.includes(state) && isCount(deliveryCount) && deliveryCount <= DELIVERY_COUNT_MAX,
  )
  return isValid ? null : 'a range has an invalid state or delivery count'
}

/**
 * Maps the start and end offset of each entry through `move`, and drops the entries that become empty. @param move - Must keep
 * the order of offsets.
 */
export function moveBounds<T extends { readonly startOffset: number; readonly endOffset: number }>(
  list: readonly T[],
  move: (offset: number) => number,
): T[] {
  return list
    .map((each) => ({ ...each, startOffset: move(each.startOffset), endOffset: move(each.endOffset) }))
    .filter(({ startOffset, endOffset }) => startOffset < endOffset)
}

/**
 * Like `moveBounds`, for ranges of delayed records. A range that becomes shorter may count too many records until the partition's
 * leader reads it.
 */
export function moveSpans(
  spans: Readonly<QueueDelivery['spans']>,
  move: (offset: number) => number,
): QueueDelivery['spans'] {
  return moveBounds(spans, move).map((span) => ({
    ...span,
    recordCount: Math.min(span.recordCount, span.endOffset - span.startOffset),
    cutOffset: move(span.cutOffset),
  }))
}
