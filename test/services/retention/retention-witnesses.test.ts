/** Whose reports count as a second opinion (docs/development/retention-design.md). */
import { expect, it } from 'vitest'
import { EMPTY_IMAGE } from '../../../src/metadata/cluster-image.ts'
import { NodeReports } from '../../../src/services/retention/node-reports.ts'
import { Witnesses } from '../../../src/services/retention/witnesses.ts'

/** Node 1's view. Node `n` is `nodes[n - 1]`, and responds if it has a time. */
async function viewOf(nodes) {
  const all = nodes.map((node, index) => ({ id: index + 1, nodeId: index + 1, listeners: [node], ...node }))
  const image = {
    ...EMPTY_IMAGE,
    brokers: new Map(all.filter((node) => !node.isController).map((node) => [node.id, node])),
    dedicatedControllers: all.filter((node) => node.isController).map(({ id }) => id),
  }
  const toNode = (id) => {
    const { timeMs, metadataEndOffset = 0, keepsMs = 0 } = nodes[id - 1]
    const settings = [{ name: 'remote.log.restore.point.retention.ms', value: String(keepsMs) }]
    return new Promise((resolve) => timeMs && resolve({ wallTimeMs: timeMs, metadataEndOffset, settings }))
  }
  const config = { nodeId: 1, quorumVoters: all, isDedicatedController: nodes[0].isController }
  const parts = { config, image: () => image, calls: { isAlone: false, toNode } }
  const clock = { nowMs: 0, monotonicMs: () => clock.nowMs }
  const reports = new NodeReports(clock, parts)
  reports.metadataChanged(true)
  await Promise.resolve()
  const witnesses = new Witnesses(parts, reports)
  const agreed = () => witnesses.confirmExpiry('restore points')({ nowMs: 900, retentionMs: 0 })
  return { image, clock, witnesses, agreed }
}

const SELF = { host: 'a' }
const NEIGHBOUR = { host: 'a', timeMs: 900 }

it.each([
  ['no other host', [], 900],
  ['a broker elsewhere', [{ host: 'b', timeMs: 100 }], 100],
  ['a stopped broker elsewhere', [{ host: 'b' }], -Infinity],
  ['a controller elsewhere', [{ host: 'b', timeMs: 100, isController: true }], 100],
])('W1: a broker of the same host counts only as a last resort: %s', async (_, others, nowMs) => {
  expect((await viewOf([SELF, NEIGHBOUR, ...others])).agreed().nowMs).toBe(nowMs)
})

it('W1: a report counts once its metadata is applied here, and only while it is recent', async () => {
  const { image, clock, agreed } = await viewOf([SELF, { host: 'b', timeMs: 100, metadataEndOffset: 7 }])
  expect(agreed().nowMs).toBe(-Infinity)
  image.endOffset = 7
  expect(agreed().nowMs).toBe(100)
  clock.nowMs = 5000
  expect(agreed().nowMs).toBe(-Infinity)
})

it('W1: restore points stay as long as the other dedicated controllers keep them', async () => {
  const controller = { host: 'c', timeMs: 900, isController: true, keepsMs: 500 }
  const { agreed } = await viewOf([{ ...SELF, isController: true }, { host: 'b', timeMs: 900 }, controller])
  expect(agreed().retentionMs).toBe(500)
})

it('W1: one other machine does not correct a clock, and two do', async () => {
  const ahead = { host: 'b', timeMs: 900 }
  const offsetWith = async (third) => (await viewOf([SELF, ahead, third])).witnesses.slowestClockOffsetMs()
  expect(await offsetWith(ahead)).toBe(-Infinity)
  expect(await offsetWith({ host: 'c', timeMs: 100 })).toBe(100)
})
