/** Who waits for memory, and who is given up (docs/development/faults.md X1). On real sockets: node-network.test.ts. */
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { PATIENCE_MS, UnfinishedMessages } from '../../../src/env/node/unfinished-messages.ts'

const BYTES_MAX = 1000
const clock = { monotonicMs: () => 0 }

class Receiver {
  bytes = 0
  isWaiting = false
  isClosed = false

  setWaiting(isWaiting: boolean): void {
    this.isWaiting = isWaiting
  }

  close(): void {
    this.isClosed = true
  }
}

test('X1: in whatever order messages grow and end, the oldest is read, and the others keep to the bound', async () => {
  const step = fc.record({ index: fc.nat(4), ends: fc.nat(9).map((drawn) => drawn === 0) })
  await fc.assert(
    fc.property(fc.array(step, { minLength: 200, maxLength: 400 }), (steps) => {
      const readBytes = 100
      const unfinished = new UnfinishedMessages(clock, BYTES_MAX)
      const receivers = Array.from({ length: 5 }, () => new Receiver())
      const begun = new Set<Receiver>()
      for (const { index, ends } of steps) {
        const receiver = receivers[index]!
        if (ends) {
          receiver.bytes = 0
          begun.delete(receiver)
          unfinished.release(receiver)
        } else if (!receiver.isWaiting) {
          begun.add(receiver)
          unfinished.hold(receiver, (receiver.bytes += readBytes), true)
        }
        const [oldest, ...others] = begun
        const bytes = others.reduce((sum, other) => sum + other.bytes, 0)
        if (oldest?.isWaiting === true || bytes > BYTES_MAX + 2 * receivers.length * readBytes) return false
        if (bytes <= BYTES_MAX && receivers.some(({ isWaiting }) => isWaiting)) return false
      }
      return true
    }),
  )
})

test('slow messages are left alone while nobody waits; then no more are given up than need be', () => {
  const unfinished = new UnfinishedMessages(clock, BYTES_MAX)
  const all = [new Receiver(), new Receiver(), new Receiver()] as const
  unfinished.hold(all[0], 5 * BYTES_MAX, true)
  unfinished.hold(all[1], 5 * BYTES_MAX, false)
  unfinished.checkDeadlines(PATIENCE_MS)
  unfinished.hold(all[2], BYTES_MAX, true)
  unfinished.checkDeadlines(PATIENCE_MS - 1)
  expect(all.map(({ isWaiting }) => isWaiting)).toEqual([false, false, true])
  expect(all.some(({ isClosed }) => isClosed)).toBe(false)

  unfinished.checkDeadlines(PATIENCE_MS)

  expect(all.map(({ isClosed }) => isClosed)).toEqual([true, false, false])
  expect(all[2].isWaiting).toBe(false)
})

test('who waited behind one that stalled has all its time when its turn comes', () => {
  let nowMs = 0
  const unfinished = new UnfinishedMessages({ monotonicMs: () => nowMs }, BYTES_MAX)
  const all = Array.from({ length: 4 }, () => new Receiver())
  for (const receiver of all) unfinished.hold(receiver, 2 * BYTES_MAX, true)

  unfinished.checkDeadlines((nowMs = PATIENCE_MS))
  unfinished.checkDeadlines((nowMs = 2 * PATIENCE_MS - 1))

  expect(all.map(({ isClosed }) => isClosed)).toEqual([true, false, false, false])
  expect(all.map(({ isWaiting }) => isWaiting)).toEqual([false, false, true, true])
})
