/** A model of workerd: timers and sockets belong to the request that made them, and the timers end with it. */
import { expect, it } from 'vitest'
import { BrowserNetwork } from '../../src/env/browser/browser-network.ts'
import { WorkerdClock } from '../../src/env/browser/workerd-clock.ts'

function start() {
  let [request, nowMs, timers] = [0, 0, []]
  const sockets = []
  class Socket {
    #request = request
    constructor() {
      sockets.push(this)
    }
    get readyState() {
      if (this.#request !== request) throw new Error('Cannot perform I/O on behalf of a different request')
      return 1
    }
    get bufferedAmount() {
      return this.readyState - 1
    }
    send = () => this.readyState
    close = () => this.readyState
  }
  class Pair {
    0 = new Socket()
  }
  const now = () => nowMs
  const setTimeout = (task, delayMs) => timers.push({ task, atMs: nowMs + delayMs })
  const clock = new WorkerdClock({ setTimeout, performance: { now }, Date: { now } }, Pair)
  const pass = (ms) => {
    const endMs = nowMs + ms
    while (timers.sort((a, b) => a.atMs - b.atMs)[0]?.atMs <= endMs) {
      nowMs = timers[0].atMs
      timers.shift().task()
    }
    nowMs = endMs
  }
  const nextRequest = () => ([request, timers] = [request + 1, []])
  return { clock, pass, nextRequest, sockets, Socket, countTimers: () => timers.length }
}

it('runs the tasks of an ended request once the next one reads the time, in order and never early', () => {
  const { clock, pass, nextRequest, countTimers } = start()
  const ran = []
  for (const delayMs of [2500, 10]) clock.after(delayMs, () => ran.push(clock.monotonicMs()))
  clock.after(20, () => ran.push('cancelled'))()
  clock.endOfTurn(() => ran.push('end of turn'))
  nextRequest()
  pass(100)
  expect(ran).toEqual([])
  clock.wallTimeMs()
  pass(5000)
  expect(ran).toEqual(['end of turn', 100, 2500])
  expect(countTimers()).toBe(0)
})

it('closes a connection of another request at its first use, and gives the cause', async () => {
  const { clock, pass, nextRequest, sockets, Socket } = start()
  const limits = { timeoutMs: 1000, messageBytesMax: 100, sendHighWaterBytes: 100 }
  const connecting = new BrowserNetwork(clock, Socket).connect('ws://broker', limits)
  sockets[0].onopen()
  const connection = await connecting
  const reasons = []
  connection.onClose = (reason) => reasons.push(reason)
  nextRequest()
  expect(connection.bufferedBytes).toBe(0)
  connection.send([new Uint8Array(1)])
  pass(1)
  expect(reasons).toEqual([expect.stringContaining('a different request')])
})
