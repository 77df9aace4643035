/** Explores every short sequence of requests, from every identity handed out so far, at the first and the last epochs. */
import { expect, it } from 'vitest'
import { TRANSACTION_CODEC } from '../../../../src/services/transactions/state/transaction-record.ts'
import {
  addPartitions,
  complete,
  end,
  EPOCH_MAX,
  fence,
  findWriteError,
  initialize,
  isPrepared,
  nextIdentity,
} from '../../../../src/services/transactions/state/transitions.ts'

const NEW_INSTANCE = { producerId: -1, producerEpoch: -1 }
const TOPICS = [{ name: 't', partitions: [0] }]
const FIRST = initialize(undefined, NEW_INSTANCE, 1000, { nowMs: 0, freshProducerId: 1 })
const rank = ({ producerId, producerEpoch }) => producerId * 2 ** 16 + producerEpoch

function* moves(current, identities) {
  const inputs = { nowMs: 0, freshProducerId: current.producerId + 1 }
  yield { next: initialize(current, NEW_INSTANCE, 1000, inputs) }
  if (current.state === 'Ongoing') yield { next: fence(current, inputs) }
  if (isPrepared(current)) yield { next: complete(current, 0) }
  for (const sender of identities) {
    yield { sender, next: initialize(current, sender, 1000, inputs) }
    yield { sender, next: findWriteError(current, sender) ?? addPartitions(current, TOPICS, 0) }
    for (const isCommit of [true, false])
      for (const bumpsEpoch of [true, false])
        yield { sender, isCommit, next: end(current, { ...sender, isCommit, bumpsEpoch }, inputs) }
  }
}

it.each([0, EPOCH_MAX - 2])(
  'T4, T5, TX-12: takes only legal steps, starting at epoch %i',
  (producerEpoch) => {
    const states = new Map([['', { ...FIRST, producerEpoch }]])
    const identities = new Map()
    const edges = new Set()
    for (let depth = 0; depth < 8; depth++) {
      for (const current of [...states.values()]) {
        identities.set(rank(nextIdentity(current)), nextIdentity(current))
        for (const { sender, isCommit, next } of moves(current, identities.values())) {
          if (typeof next === 'string') continue
          if (isCommit !== undefined) expect(next.state).toMatch(isCommit ? 'Commit' : 'Abort')
          if (next === current) continue
          if (sender && current.state === 'Ongoing') expect(rank(sender)).toBe(rank(current))
          expect(rank(next)).toBeGreaterThanOrEqual(rank(current))
          expect(nextIdentity(next).producerEpoch).toBeLessThanOrEqual(32_766)
          edges.add(`${current.state} ${next.state}`)
          states.set(JSON.stringify(next), next)
        }
      }
    }
    const fromIdle = ['Empty', 'CompleteCommit', 'CompleteAbort'].flatMap((from) =>
      ['Empty', 'Ongoing', 'PrepareAbort'].map((to) => `${from} ${to}`),
    )
    expect(edges).toEqual(
      new Set([
        ...fromIdle,
        'Ongoing PrepareCommit',
        'Ongoing PrepareAbort',
        'PrepareCommit CompleteCommit',
        'PrepareAbort CompleteAbort',
      ]),
    )
    for (const value of states.values()) {
      const encoded = TRANSACTION_CODEC.encode({ transactionalId: 'id', value })
      expect(TRANSACTION_CODEC.decode(encoded.key, encoded.value).value).toMatchObject(value)
    }
  },
)

it("stores a transaction in bytes that Kafka 4.3's TransactionLogValue decodes to the same fields", () => {
  const value = {
    state: 'PrepareCommit',
    producerId: 7,
    producerEpoch: 3,
    previousProducerId: 6,
    nextProducerId: 8,
    lastProducerEpoch: 2,
    timeoutMs: 1000,
    topics: [{ name: 't', partitions: [0, 1] }],
    startMs: 10,
    updateMs: 20,
    transactionVersion: 2,
  }
  expect(Buffer.from(TRANSACTION_CODEC.encode({ transactionalId: 'id', value }).value).toString('hex')).toBe(
    '000100000000000000070003000003e802020274030000000000000001000000000000000014000000000000000a040008000000000000000601080000000000000008020200021e020002',
  )
})
