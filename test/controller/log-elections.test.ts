/** Elections that compare logs (faults.md R20), and what the controller does about bad disks (D12). */
import { describe, expect, it } from 'vitest'
import {
  create,
  heartbeat,
  joinBroker,
  partitionsOf,
  setMinIsr,
  startController,
  stateOf,
  topicRequest,
} from './support.ts'

async function start(options: { configs?: Record<string, string> } = {}) {
  const test = await startController({ brokerCount: 3, ...options })
  const { controller } = test
  const assignments = [{ partitionIndex: 0, brokerIds: [1, 2, 3] }]
  await create(controller, [topicRequest('t', { assignments, configs: options.configs })])
  await setMinIsr(controller, 't', 2)
  const topicId = controller.image.topicsByName.get('t').id
  const epochOf = (id: number) => controller.image.brokers.get(id).epoch
  const place = () => ({
    topicId,
    partitionId: 0,
    leaderEpoch: partitionsOf(controller.image, 't')[0].leaderEpoch,
  })
  const report = (brokerId: number, endOffset: number, rest = {}) =>
    controller.reportLogs({
      ...{ brokerId, brokerEpoch: epochOf(brokerId) },
      partitions: [],
      logEnds: [
        { ...place(), lastEpoch: 0, endOffset, isIncomplete: false, isSynced: true, epochs: [], ...rest },
      ],
    })
  /** All three restart uncleanly, after a silence. */
  const outage = async (disks: Record<number, string> = {}) => {
    await test.clock.pass(5000)
    for (const id of [1, 2, 3]) {
      // Another disk can register only after the session has expired.
      if (id in disks) await test.clock.pass(5000)
      await joinBroker(controller, id, 'J', { disk: disks[id], staysFenced: true })
    }
    for (const id of [1, 2, 3]) await heartbeat(controller, id, epochOf(id))
  }
  const beat = (brokerId: number, disk: { isStalled?: boolean; syncMs?: number }) =>
    controller.heartbeat({
      ...{ brokerId, brokerEpoch: epochOf(brokerId), metadataEndOffset: controller.image.endOffset },
      ...{ wantsFence: false, wantsShutdown: false, disk: { isStalled: false, syncMs: 1, ...disk } },
    })
  return { ...test, epochOf, place, report, outage, beat, state: () => stateOf(controller.image, 't') }
}

describe('elections by comparing logs', () => {
  it('R20: keeps every in-sync replica as a candidate through an outage, and elects the longer of two logs', async () => {
    const { outage, report, state, controller } = await start()
    await outage()
    expect(state()).toBe('none@3 isr  last 3,2,1')
    await report(3, 5)
    expect(state()).toMatch(/^none/)
    await report(1, 20)
    expect(state()).toBe('1@4 isr 1 last 3,2 recovering')
    expect(partitionsOf(controller.image, 't')[0].recoveryEpoch).toBe(4)
  })

  it('drops a replica at once if the others are responsive, so that a failover needs no further request', async () => {
    const { controller, state } = await start()
    await joinBroker(controller, 1, 'J')
    expect(state()).toBe('2@1 isr 2,3')
  })

  it('R20: ignores a report of an earlier leader epoch or an earlier process', async () => {
    const { outage, report, state, controller } = await start()
    await outage()
    await report(1, 20, { leaderEpoch: 2 })
    await report(2, 20)
    await joinBroker(controller, 2, 'K')
    await report(3, 5)
    expect(state()).toMatch(/^none/)
  })

  it('R20: an empty disk is no candidate', async () => {
    const { outage, report, state } = await start()
    await outage({ 3: 'E' })
    await report(3, 0)
    await report(1, 20)
    expect(state()).toBe('none@3 isr  last 2,1')
  })

  it.each([{ durability: 'memory' }, { 'unclean.leader.election.enable': 'true' }])(
    'does not wait with %o',
    async (configs) => {
      const { outage, state } = await start({ configs })
      await outage()
      expect(state()).toMatch(/^\d.*recovering$/)
    },
  )

  it('drops a corrupt candidate, but not the last one, and keeps one whose log is only unavailable', async () => {
    const { outage, state, controller, epochOf, place } = await start()
    await outage()
    const resign = (brokerId: number, hasLog: boolean) =>
      controller.resignReplicas({
        brokerId,
        brokerEpoch: epochOf(brokerId),
        partitions: [{ ...place(), hasLog, isIncomplete: !hasLog }],
      })
    await resign(3, true)
    expect(state()).toMatch(/last 3,2,1$/)
    for (const id of [3, 2, 1]) await resign(id, false)
    expect(state()).toBe('none@3 isr  last 1')
  })
})

describe('bad disks', () => {
  it('D12: fences a stalled broker only while most brokers are not stalled', async () => {
    const { beat } = await start()
    expect((await beat(1, { isStalled: true })).isFenced).toBe(true)
    expect((await beat(2, { isStalled: true })).isFenced).toBe(false)
    expect((await beat(1, { isStalled: true })).isFenced).toBe(false)
  })

  it('D12: marks a disk as slow only if it is the exception, and with hysteresis', async () => {
    const { beat, controller } = await start()
    const isSlowAt = async (syncMs: number) => {
      await beat(1, { syncMs })
      return controller.image.brokers.get(1).isDiskSlow === true
    }
    expect([await isSlowAt(200), await isSlowAt(300), await isSlowAt(200), await isSlowAt(100)]).toEqual([
      false,
      true,
      true,
      false,
    ])
    await beat(2, { syncMs: 500 })
    expect(await isSlowAt(2000)).toBe(false)
  })
})
