/** Random operations on a delivery window, against its stored copy and a model with one entry for each offset. */
import { expect, it } from 'vitest'
import { ZERO_UUID } from '../../../../../src/bytes/uuid.ts'
import {
  decodeCoordinatorRecord,
  encodeCoordinatorRecord,
} from '../../../../../src/services/groups/state/records/coordinator-record.ts'
import { DeliveryWindow } from '../../../../../src/services/queues/delivery/delivery-window.ts'
import { plainRange, RecordRanges, RecordState } from '../../../../../src/queue-model/record-ranges.ts'
import { assignShares } from '../../../../../src/services/groups/state/share/share-assignor.ts'
import { StoredState } from '../../../../../src/services/groups/state/share/stored-state.ts'
import { Prng } from '../../../../../src/env/sim/prng.ts'
import { resolveConfigs } from '../../../../../src/metadata/config-resolution.ts'
import { shareConfigShape } from '../../../../../src/metadata/config-share.ts'
import { seedFromEnv } from '../../../../support/seed.ts'

const seed = seedFromEnv('share state')
const KEY = { groupId: 'g', topicId: ZERO_UUID, partition: 0 }

function byOffset({ all }) {
  const states = {}
  for (const { startOffset, endOffset, state, deliveryCount, memberId, dueMs } of all) {
    for (let offset = startOffset; offset < endOffset; offset++)
      states[offset] = `${state} ${deliveryCount} ${memberId} ${state === RecordState.DELAYED ? dueMs : ''}`
  }
  return states
}

it('ranges agree with a model, and equal neighbours are merged', () => {
  const random = new Prng(seed, 'ranges')
  const ranges = new RecordRanges()
  const model = Array(60).fill(RecordState.FINISHED)
  for (let step = 0; step < 1000; step++) {
    const startOffset = random.below(50)
    const span = { startOffset, endOffset: startOffset + 1 + random.below(10) }
    const state = random.pick([RecordState.AVAILABLE, RecordState.REJECTED, RecordState.FINISHED])
    ranges.set(plainRange(span, state))
    model.fill(state, span.startOffset, span.endOffset)
    const actual = Array(60).fill(RecordState.FINISHED)
    for (const range of ranges.all) actual.fill(range.state, range.startOffset, range.endOffset)
    expect(actual.join('')).toBe(model.join(''))
    expect(ranges.all.length).toBe(
      model.filter((each, at) => each !== RecordState.FINISHED && each !== model[at - 1]).length,
    )
    expect(ranges.recordCount).toBe(model.filter((each) => each !== RecordState.FINISHED).length)
  }
})

it('Q3: the stored state equals the window, through lost writes and compaction', () => {
  const random = new Prng(seed, 'window')
  let nowMs = 0
  const config = { ...resolveConfigs(shareConfigShape, []), retryBackoffMs: 500, deadLetterTopic: 'dead' }
  const clock = { monotonicMs: () => nowMs, wallTimeMs: () => nowMs }
  const window = new DeliveryWindow({ clock, config: () => config }, 0, [])
  const stored = new StoredState(KEY)
  let log = []
  for (let step = 0; step < 1500; step++) {
    nowMs += random.below(500)
    window.expire()
    window.admit(window.nextOffset + random.below(4), random.chance(0.1) ? nowMs + 5000 : 0)
    window.acquire(random.pick(['a', 'b']), { startOffset: 0, endOffset: Infinity }, random.below(5))
    for (const { startOffset: offset, state, memberId } of window.ranges.all.filter(() =>
      random.chance(0.2),
    )) {
      const batch = { firstOffset: offset, lastOffset: offset, acknowledgeTypes: [random.below(5)] }
      if (state === RecordState.ACQUIRED) expect(window.acknowledge(memberId, [batch])).toBeNull()
      if (state >= RecordState.REJECTED) window.deadLettered({ startOffset: offset, endOffset: offset + 1 })
    }
    const ranges = window.takeChanges()
    if (random.chance(0.2)) {
      window.restoreChanges(ranges)
      continue
    }
    const { key, value } = encodeCoordinatorRecord(
      stored.update({ ...stored.head, nextOffset: window.nextOffset, ranges })[0],
    )
    const record = decodeCoordinatorRecord(key, value)
    stored.replay(record.key.slot, record.value)
    log.push(record)
    if (!random.chance(0.05)) continue
    // Compaction keeps the last record of each key, and any of the others.
    log = log.filter(
      (each) => random.chance(0.3) || each === log.findLast((later) => later.key.slot === each.key.slot),
    )
    const loaded = new StoredState(KEY)
    for (const each of log) loaded.replay(each.key.slot, each.value)
    expect(byOffset(loaded.ranges)).toEqual(byOffset(window.ranges))
    expect(loaded.head.nextOffset).toBe(window.nextOffset)
  }
  expect(stored.tombstones()).toHaveLength(128)
})

it.each([
  { memberCount: 9, partitionCount: 4, sharerCount: 9 },
  { memberCount: 7, partitionCount: 5000, sharerCount: 4 },
  { memberCount: 3, partitionCount: 25_000, sharerCount: 1 },
])(
  'the assignor shares partitions as widely as its budget allows, and evenly: %j',
  ({ memberCount, partitionCount, sharerCount }) => {
    const members = new Map(
      Array.from({ length: memberCount }, (_, id) => [String(id), { topicNames: ['t'] }]),
    )
    const shares = Array.from(
      assignShares(members, [{ topicId: 'id', topicName: 't', partitionCount }]).values(),
      ([topic]) => new Set(topic.partitions),
    )
    const sizes = shares.map(({ size }) => size)
    expect(Math.min(...sizes)).toBeGreaterThanOrEqual(Math.max(...sizes) - 1)
    const counts = Array.from(
      { length: partitionCount },
      (_, partition) => shares.filter((each) => each.has(partition)).length,
    )
    expect(new Set(counts)).toEqual(new Set([sharerCount]))
  },
)
