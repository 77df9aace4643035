/** Recording, voiding and using the proofs that one log is complete (docs/development/faults.md R25, R26). */
import { describe, expect, it } from 'vitest'
import { recordCommitPoints } from '../../src/controller/commit-points.ts'
import { disputeLeaders } from '../../src/controller/disputes.ts'
import { removeFromPartitions } from '../../src/controller/elections.ts'
import { findProvenReplica } from '../../src/controller/log-comparison.ts'
import { recoveredRecords } from '../../src/controller/recovered-image.ts'
import { decodeSnapshot, encodeSnapshot } from '../../src/metadata/snapshot.ts'
import { create, partitionsOf, setMinIsr, startController, topicRequest } from './support.ts'

const POINT = { startOffset: 2, endOffset: 10, epoch: 3 }

describe('findProvenReplica', () => {
  const report = (brokerId, rest = {}) => ({
    ...{ brokerId, lastEpoch: 3, startOffset: 2, endOffset: 10, epochs: [{ epoch: 3, startOffset: 5 }] },
    ...{ isIncomplete: false, isSynced: true, partitionEpoch: 7, ...rest },
  })
  const winnerOf = (reports, rest = {}) =>
    findProvenReplica(
      { candidates: [2, 3], mayLead: () => true, machineOf: String },
      { commitPoint: POINT, replicas: [1, 2, 3], partitionEpoch: 7, ...rest },
      reports,
    )?.leader ?? null

  it('elects the longest log that contains the point, and a candidate among equals', () => {
    expect(winnerOf([report(1)])).toBe(1)
    expect(winnerOf([report(1), report(2)])).toBe(2)
    expect(winnerOf([report(1, { endOffset: 11 }), report(2)])).toBe(1)
  })

  it.each([
    ['is shorter', { endOffset: 9 }],
    ['has diverged', { epochs: [{ epoch: 2, startOffset: 5 }] }],
    [
      'has an unknown epoch at the point',
      { endOffset: 12, lastEpoch: 4, epochs: [{ epoch: 4, startOffset: 10 }] },
    ],
    ['is incomplete', { isIncomplete: true }],
    ['is corrupt', { isDamaged: true }],
    ['has missed a deletion', { startOffset: 1 }],
    ['was reported before the last change', { partitionEpoch: 6 }],
    ['has a tail from before an accepted loss', { endOffset: 11 }],
  ])('R25: passes over a log that %s', (_name, rest) => {
    expect(winnerOf([report(1, rest)], { lossEpoch: 4 })).toBeNull()
  })

  it('R25: needs every claim, unless it precedes the reported epochs', () => {
    const claiming = (committedEpoch, committedEndOffset) =>
      winnerOf([report(1), report(2, { isIncomplete: true, committedEpoch, committedEndOffset })])
    expect([claiming(3, 11), claiming(2, 6), claiming(4, 5)]).toEqual([null, null, null])
    expect([claiming(3, 10), claiming(2, 5)]).toEqual([1, 1])
  })

  it('R25: needs no epoch only if the leader and the log have both deleted all committed records', () => {
    const starting = (ofLeader, ofLog) =>
      winnerOf([report(2, { lastEpoch: -1, epochs: [], startOffset: ofLog })], {
        commitPoint: { ...POINT, startOffset: ofLeader },
      })
    expect([starting(10, 10), starting(9, 10), starting(10, 9)]).toEqual([2, null, null])
  })

  it('R26: elects a verified log, or a candidate that extends it', () => {
    const verified = { commitPoint: undefined, verifiedReplicas: [2] }
    expect(winnerOf([report(3)], verified)).toBeNull()
    expect(winnerOf([report(2), report(3, { endOffset: 9 })], verified)).toBe(2)
    expect(winnerOf([report(2), report(3, { endOffset: 11 })], verified)).toBe(3)
  })
})

describe('the controller', () => {
  /** Broker 1 leads alone. Broker 2 has restarted with verified logs. */
  async function start(options = {}) {
    const { controller } = await startController({ brokerCount: 3, ...options })
    await create(controller, [topicRequest('t', { assignments: [{ partitionIndex: 0, brokerIds: [1, 2] }] })])
    await setMinIsr(controller, 't', 2)
    const place = { topicId: controller.image.topicsByName.get('t').id, partitionId: 0 }
    const state = () => partitionsOf(controller.image, 't')[0]
    const from = (brokerId) => ({ brokerId, brokerEpoch: controller.image.brokers.get(brokerId).epoch })
    const write = (recordsOf) =>
      controller.decide(
        { decide: (_request, context) => ({ records: recordsOf(context), response: null }) },
        null,
      )
    const restart = (areLogsVerified) =>
      write((context) => removeFromPartitions(2, () => 'unverified', context, { areLogsVerified }))
    const record = (brokerId = 1, partitionEpoch = state().partitionEpoch) =>
      controller.decide(recordCommitPoints, {
        ...from(brokerId),
        commitPoints: [{ ...place, ...POINT, partitionEpoch }],
      })
    await restart(true)
    const proofs = () => [state().commitPoint, state().verifiedReplicas].filter((each) => each !== undefined)
    return { controller, place, state, from, write, restart, record, proofs }
  }

  it('R25: records a point only from the leader, in the current partition epoch', async () => {
    const { record, state } = await start()
    await record(2)
    await record(1, state().partitionEpoch - 1)
    expect(state().commitPoint).toBeUndefined()
    await record()
    expect(state().commitPoint).toEqual(POINT)
  })

  it('R26: keeps a replica verified only while every restart is', async () => {
    const { restart, proofs } = await start()
    await restart(true)
    expect(proofs()).toEqual([[2]])
    await restart(false)
    await restart(true)
    expect(proofs()).toEqual([])
  })

  it.each(['loss', 'dispute'])('R25: voids the proofs with a %s', async (cause) => {
    const { controller, place, from, write, record, proofs } = await start()
    await record()
    expect(proofs()).toEqual([POINT, [2]])
    if (cause === 'loss') await write(() => [{ kind: 'partitionChange', ...place, leader: 1, lossEpoch: 1 }])
    else await controller.decide(disputeLeaders, { ...from(2), disputes: [{ ...place, leaderEpoch: 0 }] })
    expect(proofs()).toEqual([])
  })

  it('R25: keeps the proofs in a snapshot, but not through a quorum recovery', async () => {
    const { controller, place, write, record, state } = await start()
    await record()
    await write(() => [{ kind: 'partitionChange', ...place, unacceptedLoss: 1 }])
    const { image } = controller
    expect(partitionsOf(decodeSnapshot(encodeSnapshot(image), image.endOffset, image.epoch), 't')).toEqual([
      state(),
    ])
    const recovered = [...recoveredRecords(image, { nodeId: 1, lostIds: [] })]
    expect(recovered.find(({ kind }) => kind === 'partition')).toMatchObject({
      commitPoints: [],
      verifiedReplicas: [],
      hasUnacceptedLoss: true,
    })
  })
})
