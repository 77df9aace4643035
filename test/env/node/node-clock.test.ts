/** The clock of real processes, where it differs from the simulated one: they may stand still. */
import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import { expect, it } from 'vitest'
import { NodeClock } from '../../../src/env/node/node-clock.ts'

const DEADLINE_MS = 10
/** Passed, too, when the process goes on, but only just. */
const LATER_MS = 95
const STILL_MS = 100

/** Nothing of this process runs meanwhile. */
function standStill(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
}

it('F-PAUSE: a deadline that passed while the process stood still comes after what had arrived by then', async () => {
  const clock = new NodeClock()
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const sender = connect((server.address() as AddressInfo).port, '127.0.0.1')
  const [[receiver]] = (await Promise.all([once(server, 'connection'), once(sender, 'connect')])) as [
    [Socket],
    unknown,
  ]
  const events: string[] = []
  receiver.on('data', () => events.push('answer'))

  await new Promise<void>((resolve) => {
    const cancelOther = clock.after(DEADLINE_MS, () => events.push('deadline of what was answered'))
    receiver.on('data', cancelOther)
    clock.after(LATER_MS, () => {
      events.push('later deadline')
      resolve()
    })
    clock.after(DEADLINE_MS, () => events.push('deadline'))
    sender.write('x')
    standStill(STILL_MS)
  })

  expect(events).toEqual(['answer', 'deadline', 'later deadline'])
  sender.destroy()
  receiver.destroy()
  server.close()
})

it("runs a timer with a negative delay, which a request's timeout can have, and rejects one that is not a number", async () => {
  const clock = new NodeClock()
  await new Promise((resolve) => clock.after(-(2 ** 31), resolve))
  expect(() => clock.after(NaN, () => undefined)).toThrow(RangeError)
})
