import { expect, it, vi } from 'vitest'
import { Turns } from '../../src/base/turns.ts'
import { SaslGate } from '../../src/broker/authentication/sasl-gate.ts'
import { ByteBudget } from '../../src/rpc/byte-budget.ts'
import { ServerChannel } from '../../src/rpc/server-channel.ts'
import { FakeConnection } from '../support/fake-connection.ts'

/** Each piece of work takes `costMs`. */
function setUp(costMs = 1) {
  const clock = {
    nowMs: 0,
    tasks: [],
    monotonicMs: () => clock.nowMs,
    nextTurn: (task) => clock.tasks.push(task),
  }
  const turns = Turns.of(clock)
  const started = []
  const work = (name) => {
    started.push(name)
    clock.nowMs += costMs
  }
  const run = (kind, ...names) => names.forEach((name) => turns.run(kind, () => work(name)))
  /** Returns what has started since the last call. */
  const turn = () => {
    for (const task of clock.tasks.splice(0)) task()
    return started.splice(0)
  }
  const open = () => {
    const connection = new FakeConnection()
    const budget = new ByteBudget(2 ** 20)
    connection.channel = new ServerChannel(connection, {
      ...{
        inFlightMax: 100,
        sendHighWaterBytes: 2 ** 20,
        requestBudget: budget,
        responseBudget: budget,
        turns,
      },
      overlapOf: (frame) => (frame[1] === 0 ? 1 : null),
      isReadOnly: (frame) => frame[1] === 3,
      onRequest: (exchange) => {
        work(exchange.frame[2])
        exchange.respond([exchange.frame])
      },
      onClose: () => undefined,
    })
    return connection
  }
  return { clock, turns, run, turn, open }
}

it('gives each kind a slice of a turn, and keeps the order within a kind', () => {
  const { run, turn } = setUp()
  run('a', 'a1', 'a2', 'a3')
  run('b', 'b1')
  expect(turn()).toEqual(['a1', 'b1'])
  run('a', 'a4')
  expect([turn(), turn(), turn(), turn()]).toEqual([['a2'], ['a3'], ['a4'], []])
})

it('bounds a turn with many kinds, and starves none of them', () => {
  const { run, turn } = setUp(5)
  for (const kind of 'abcdefgh') run(kind, kind, kind, kind)
  expect([turn(), turn(), turn()].map((names) => names.join(''))).toEqual(['abcd', 'abcd', 'efgh'])
})

it('gives waiting work more time while the rest of the loop is busy', () => {
  const { clock, run, turn } = setUp()
  run('a', 1, 2, 3, 4, 5)
  turn()
  clock.nowMs += 12
  expect(turn()).toEqual([2, 3, 4])
})

it("keeps a connection's order, and serves another API meanwhile", () => {
  const { turn, open } = setUp()
  const [first, second] = [open(), open()]
  for (const frame of [[0, 3, 1], [0, 3, 2], [0, 18, 3]]) first.onMessage(Uint8Array.from(frame)) // prettier-ignore
  second.onMessage(Uint8Array.of(0, 12, 4))
  expect([turn(), turn()]).toEqual([
    [1, 4],
    [2, 3],
  ])
})

it.each([
  ['serves a change', 8, [1, 2]],
  ['drops a read', 3, [1]],
])('%s whose client disconnects while it waits for its turn', (_, apiKey, started) => {
  const { turn, open } = setUp()
  const [first, second] = [open(), open()]
  first.onMessage(Uint8Array.of(0, apiKey, 1))
  second.onMessage(Uint8Array.of(0, apiKey, 2))
  second.onClose('closed by the peer')
  expect([turn(), turn()]).toEqual([started, []])
})

it('does not hold the wait for a turn against a login', () => {
  const { clock, turn, open } = setUp()
  const [first, second] = [open(), open()]
  const timers = []
  clock.after = (delayMs, task) => {
    timers.push({ delayMs, task })
    return () => undefined
  }
  const auditFailure = vi.fn()
  new SaslGate({ ports: { clock }, settings: { saslTimeoutMs: 100 }, auditFailure }, second.channel, {})
  for (const connection of [first, second]) connection.onMessage(Uint8Array.of(0, 17, 1))
  turn()
  clock.nowMs += 70
  turn()
  timers[0].task()
  expect([timers[1].delayMs, auditFailure.mock.calls.length]).toEqual([70, 0])
  timers[1].task()
  expect(auditFailure).toHaveBeenCalledOnce()
})

it('shortens the slice of large writes only while another connection makes small ones', () => {
  const { clock, turns, turn, open } = setUp()
  const [bulk, quiet] = [open(), open()]
  const sendLarge = (...names) =>
    names.forEach((name) => bulk.onMessage(new Uint8Array(40_000).fill(name, 2)))
  sendLarge(1, 2)
  bulk.onMessage(Uint8Array.of(0, 0, 3))
  expect([turn(), turns.isContended]).toEqual([[1, 2, 3], false])
  quiet.onMessage(Uint8Array.of(0, 0, 4))
  sendLarge(5, 6)
  expect([turn(), turn()]).toEqual([[4, 5], [6]])
  clock.nowMs += 1000
  expect(turns.isContended).toBe(false)
})
