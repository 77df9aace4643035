/** The transactional client under one fault at a time. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { Transaction } from '../../../../src/client/producer/transaction/transaction.ts'
import { SESSION_MS, startJob } from '../../support/transform-job.ts'

const record = (value) => ({ topic: 'output', partition: 0, value })

describe.each(['auto', 1])('transaction protocol %s', (transactionProtocol) => {
  const start = () => startJob({ brokers: 1, transactionProtocol })

  async function commitWithoutResponse(job) {
    const { world } = job
    const producer = job.producer('a', { deliveryTimeoutMs: 2000 })
    const tx = await world.run(producer.beginTransaction())
    await world.run(tx.send(record(1)))
    world.cut(job.brokerNames, ['a'])
    await expect(world.run(tx.commit())).rejects.toMatchObject({ kind: 'unknown', retriable: true })
    world.heal()
    return { producer, tx }
  }

  it('resolves an unknown outcome by repeating the commit', async () => {
    await using job = await start()
    const { tx } = await commitWithoutResponse(job)
    await expect(job.world.run(tx.abort())).rejects.toMatchObject({ kind: 'unknown' })
    await job.world.run(tx.commit())
    expect(await job.output()).toEqual([1])
  })

  it('T4: uses a new epoch after a repeated commit, so that a late copy cannot end the next transaction', async () => {
    await using job = await start()
    const { producer, tx } = await commitWithoutResponse(job)
    const next = await job.world.run(producer.beginTransaction())
    await job.world.run(next.send(record(2)))
    expect(tx.state).toBe('committed')
    expect(await job.world.run(job.admin.describeTransactions(['a']))).toMatchObject([{ producerEpoch: 1 }])
  })

  it('T5: keeps the outcome unknown when the repeated commit is fenced', async () => {
    await using job = await start()
    const { producer, tx } = await commitWithoutResponse(job)
    await job.world.run(job.admin.fenceProducers(['a']))
    await expect(job.world.run(tx.commit())).rejects.toMatchObject({ kind: 'unknown', retriable: false })
    await expect(job.world.run(producer.beginTransaction())).rejects.toMatchObject({ kind: 'fatal' })
    expect(await job.output()).toEqual([1])
  })

  it.each([
    ['before it notices', 150],
    ['after it has rejoined', 4 * SESSION_MS],
  ])('T1: discards the output of a paused worker that commits %s', async (_, delayMs) => {
    await using job = await start()
    const { world } = job
    const zombie = world.machine('a')
    let calls = 0
    void job.work('a', () => (++calls === 1 ? zombie.clock.sleep(delayMs) : undefined))
    await world.run(job.feed(6))
    await world.run(() => calls > 0)
    zombie.pause()
    void job.work('b')
    await job.expectExactOutput()
    zombie.resume()
    await world.clock.advance(delayMs + 1000)
    await world.run(job.feed(6))
    await job.expectExactOutput()
  })

  // A paused worker usually notices its removal first, so the test above need not reach the broker's check.
  it('T1: sends its offsets with its member epoch, so that the broker can fence it', async () => {
    const sendOffsets = vi.spyOn(Transaction.prototype, 'sendOffsets')
    onTestFinished(() => sendOffsets.mockRestore())
    await using job = await start()
    void job.work('a')
    await job.world.run(job.feed(6))
    await job.expectExactOutput()
    const calls = sendOffsets.mock.calls.filter(([, offsets]) => offsets.length > 0)
    expect(calls).not.toEqual([])
    for (const [member] of calls) expect(member.memberEpoch).toBeGreaterThan(0)
  })

  it("T1: waits for the previous owner's pending offsets", async () => {
    await using job = await start()
    const { world } = job
    await world.run(job.feed(6))
    const tx = await world.run(job.producer('a').beginTransaction())
    void tx.send(record(0))
    await world.run(tx.sendOffsets('job', [{ topic: 'input', partition: 0, offset: 1 }]))
    void job.work('b')
    await world.clock.advance(5000)
    await world.run(tx.commit())
    await job.expectExactOutput()
  })

  it('T1: processes the records of an aborted transaction again', async () => {
    await using job = await start()
    const { world } = job
    let calls = 0
    void job.work('a', () => ++calls === 1 && world.cut(['a'], job.brokerNames), {
      deliveryTimeoutMs: 500,
      lineTimeoutMs: 500,
    })
    await world.run(job.feed(6))
    await world.run(() => calls > 0)
    await world.clock.advance(1500)
    world.heal()
    await job.expectExactOutput()
    expect(calls).toBeGreaterThan(6)
  })
})
