import { expect, it } from 'vitest'
import { CheckpointRotation } from '../../../src/log/manager/checkpoint-rotation.ts'
import { logConfig } from '../support.ts'

const busyLogs = (count: number, durability: 'disk' | 'os' = 'disk') =>
  Array.from({ length: count }, () => ({
    config: logConfig({ durability }),
    recoveryPoint: 0,
    logEndOffset: 1,
    sizeBytes: 0,
  }))

it('checkpoints a few busy logs, and any number of os logs, in every round', () => {
  const logs = [...busyLogs(16), ...busyLogs(100, 'os')]
  expect(new CheckpointRotation().select(logs)).toHaveLength(116)
})

it('gives each of many busy logs a turn within twelve rounds', () => {
  const logs = busyLogs(1200)
  const rotation = new CheckpointRotation()
  for (let cycle = 0; cycle < 3; cycle++) {
    const rounds = Array.from({ length: 12 }, () => rotation.select(logs))
    expect(rounds.map((selected) => selected.length)).toEqual(Array(12).fill(100))
    expect(new Set(rounds.flat()).size).toBe(1200)
  }
})

it('does not defer a log that grows fast', () => {
  const logs = busyLogs(100)
  const rotation = new CheckpointRotation()
  expect(rotation.select(logs)).not.toContain(logs[99])
  logs[99]!.sizeBytes = 32 * 2 ** 20
  expect(rotation.select(logs)).toContain(logs[99])
})
