/** Windows cannot replace an open file, so a checkpoint is never read and written at once. */
import { setImmediate } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { CLEANER_CHECKPOINT } from '../../../src/log/fs/file-names.ts'
import { CheckpointSaver } from '../../../src/log/manager/checkpoint-saver.ts'

it.each([
  ['mayExist', 'save', ['read', 'read done', 'write', 'write done']],
  ['save', 'mayExist', ['write', 'write done']],
])('does not overlap %s with a later %s', async (first, second, expected) => {
  const events = []
  const operation = (name) => async () => {
    events.push(name)
    await setImmediate()
    events.push(`${name} done`)
    return new Map()
  }
  const home = { readCheckpoint: operation('read'), writeCheckpoint: operation('write') }
  const saver = new CheckpointSaver(home, () => [])
  await Promise.all([saver[first](CLEANER_CHECKPOINT), saver[second](CLEANER_CHECKPOINT)])
  expect(events).toEqual(expected)
})
