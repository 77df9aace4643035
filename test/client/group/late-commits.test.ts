/** Commits of a handler that has outlived its partition's assignment, and rewinds on purpose. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { ClientError } from '../../../src/client/client-error.ts'
import { ReadyLink } from '../../../src/client/cluster/broker-link.ts'
import { repeat, startScene } from './service-scene.ts'

const at = (offset) => [{ topic: 't', partition: 0, offset }]

/** The first call of the handler hangs until `release`, and then calls `late`. All 20 records are committed meanwhile. */
async function passHungHandler(scene, commit, late) {
  await scene.send(repeat('v', 20))
  const consumer = scene.member({ commit, handlerTimeoutMs: 3_000, commitIntervalMs: 60_000 })
  let resume
  let ended
  let last = -1
  const handler = async ({ offset }) => {
    if (resume === undefined) {
      await new Promise((resolve) => (resume = resolve))
      await (ended = late(consumer))
    } else {
      await consumer.commit(at(offset + 1))
      last = offset
    }
  }
  void consumer.run(handler, { retryBackoffMs: 100, onError: () => undefined })
  await scene.world.run(() => last === 19, { limitMs: 60_000 })
  const release = async () => {
    resume()
    await scene.world.run(() => ended !== undefined)
    await scene.world.run(ended)
  }
  return { consumer, release }
}

it.each([
  ['manual', 'the offset after its record', 1],
  ['manual', 'another offset', 0],
  ['auto', 'the offset after its record', 1],
])(
  'in %s mode, an abandoned handler that commits %s does not move the group back',
  async (commit, _, offset) => {
    await using scene = await startScene({ t: 1 })
    const { release } = await passHungHandler(scene, commit, (consumer) => consumer.commit(at(offset)))
    await release()
    expect(await scene.committed()).toBe(20)
    expect(scene.events('client.late_commit').map(({ fields }) => fields.offset)).toEqual([offset])
  },
)

it('recognizes an abandoned handler that commits from a callback', async () => {
  await using scene = await startScene({ t: 1 })
  const late = (consumer) =>
    new Promise((resolve) => queueMicrotask(() => consumer.commit(at(1)).then(resolve)))
  await (await passHungHandler(scene, 'manual', late)).release()
  expect(await scene.committed()).toBe(20)
})

it.each([
  ['manual', 1],
  ['manual', 0],
  ['auto', 5],
])('in %s mode, rewinds to %i on purpose while an abandoned handler runs', async (commit, offset) => {
  await using scene = await startScene({ t: 1 })
  const { consumer } = await passHungHandler(scene, commit, async () => undefined)
  await scene.world.run(consumer.commit(at(offset)))
  expect(await scene.committed()).toBe(offset)
  expect(scene.events('client.late_commit')).toEqual([])
})

it('rewinds to the offset after the record of an abandoned handler with a seek, or once it has ended', async () => {
  await using scene = await startScene({ t: 1 })
  const { consumer, release } = await passHungHandler(scene, 'auto', async () => undefined)
  consumer.pause()
  consumer.seek(at(1)[0], 1)
  await scene.world.run(consumer.commit(at(1)))
  expect(await scene.committed()).toBe(1)
  await scene.world.run(consumer.commit(at(20)))
  await release()
  await scene.world.run(scene.sleep(10))
  await scene.world.run(consumer.commit(at(1)))
  expect(await scene.committed()).toBe(1)
})

it('lets a handler that has its partition rewind the group', async () => {
  await using scene = await startScene({ t: 1 })
  await scene.send(repeat('v', 3))
  const consumer = scene.member({ commit: 'manual' })
  let last = -1
  const handler = async ({ offset }) => {
    await consumer.commit(at(offset === 2 ? 0 : offset + 1))
    last = offset
  }
  void consumer.run(handler, { retryBackoffMs: 100 })
  await scene.world.run(() => last === 2)
  const [{ offset }] = await scene.world.run(consumer.committed())
  expect(offset).toBe(0)
})

it('does not let a slow handler move the group behind what another member has committed meanwhile', async () => {
  await using scene = await startScene({ t: 1 })
  const { world } = scene
  await scene.send(repeat('v', 20))
  const slow = scene.member({ commit: 'manual' })
  let resume
  let ended
  void slow.run(async ({ offset }) => {
    await new Promise((resolve) => (resume = resolve))
    await (ended = slow.commit(at(offset + 1)))
  })
  await world.run(() => resume !== undefined)
  world.partition(['a'], ['b1'])
  const other = scene.member({}, world.client('b'))
  let last = -1
  void other.run(({ offset }) => void (last = offset))
  await world.run(() => last === 19, { limitMs: 120_000 })
  await world.run(other.close())
  world.heal()
  await world.run(scene.sleep(20_000))
  expect(slow.assignment).toHaveLength(1)
  resume()
  await world.run(() => ended !== undefined)
  await world.run(ended)
  expect(await scene.committed()).toBe(20)
})

it("commits an offset above the group's from the context of an abandoned handler", async () => {
  await using scene = await startScene({ t: 1 })
  const { consumer, release } = await passHungHandler(scene, 'manual', (member) => member.commit(at(15)))
  await scene.world.run(consumer.commit(at(10)))
  await release()
  expect(await scene.committed()).toBe(15)
  expect(scene.events('client.late_commit')).toEqual([])
})

it('drops the offset of an abandoned handler behind a higher commit that is still pending', async () => {
  await using scene = await startScene({ t: 1 })
  const late = (member) => Promise.all([member.commit(at(20)), member.commit(at(15))])
  const { consumer, release } = await passHungHandler(scene, 'manual', late)
  await scene.world.run(consumer.commit(at(10)))
  await release()
  expect(await scene.committed()).toBe(20)
})

describe.each(['auto', 'manual'])('in %s mode, a commit that arrives after newer ones', (commit) => {
  /** The commit of offset 10 is lost with its connection until `deliver`. Meanwhile the member commits 20. */
  async function delayCommit(scene) {
    const { world } = scene
    await scene.send(repeat('v', 20))
    const consumer = scene.member({ commit })
    await world.run(consumer.ready())
    const { request } = ReadyLink.prototype
    let deliver
    const spy = vi
      .spyOn(ReadyLink.prototype, 'request')
      .mockImplementation(async function (api, body, options) {
        if (api !== 'OffsetCommit' || deliver !== undefined) return request.call(this, api, body, options)
        deliver = () => request.call(this, api, body)
        throw new ClientError('CLIENT_DISCONNECTED', 'The connection was lost', { retriable: true })
      })
    onTestFinished(() => spy.mockRestore())
    await world.run(consumer.commit(at(10)))
    await world.run(consumer.commit(at(20)))
    await world.run(scene.sleep(61_000))
    return { consumer, deliver }
  }

  it.each(['by the running member', 'on close'])('is undone %s', async (when) => {
    await using scene = await startScene({ t: 1 })
    const { consumer, deliver } = await delayCommit(scene)
    await scene.world.run(deliver())
    expect(await scene.committed()).toBe(10)
    await scene.world.run(when === 'on close' ? consumer.close() : scene.sleep(6_000))
    expect(await scene.committed()).toBe(20)
  })

  it("does not make the member overwrite a transaction's offset", async () => {
    await using scene = await startScene({ t: 1 })
    const { consumer } = await delayCommit(scene)
    const producer = scene.driver.producer({ transactionalId: 'x' })
    await scene.world.run(producer.transaction((tx) => tx.sendOffsets(consumer.groupMetadata(), at(25))))
    await scene.world.run(scene.sleep(6_000))
    await scene.world.run(consumer.close())
    expect(await scene.committed()).toBe(25)
  })
})

it('keeps a rewind on purpose after a commit has timed out', async () => {
  await using scene = await startScene({ t: 1 })
  const consumer = scene.member({ commit: 'manual' })
  await scene.world.run(consumer.ready())
  scene.world.broker(1).pause()
  await expect(scene.world.run(consumer.commit(at(10), { timeoutMs: 1_000 }))).rejects.toThrow()
  scene.world.broker(1).resume()
  await scene.world.run(consumer.commit(at(20)))
  await scene.world.run(consumer.commit(at(10)))
  await scene.world.run(scene.sleep(6_000))
  await scene.world.run(consumer.close())
  expect(await scene.committed()).toBe(10)
})

it("keeps a transaction's offset that lies between two commits that have timed out", async () => {
  await using scene = await startScene({ t: 1 })
  const consumer = scene.member({ commit: 'manual' })
  await scene.world.run(consumer.ready())
  for (const offset of [10, 50]) {
    await scene.world.run(consumer.committed())
    scene.world.broker(1).pause()
    await expect(scene.world.run(consumer.commit(at(offset), { timeoutMs: 1_000 }))).rejects.toThrow()
    scene.world.broker(1).resume()
  }
  await scene.world.run(consumer.commit(at(100)))
  const producer = scene.driver.producer({ transactionalId: 'x' })
  await scene.world.run(producer.transaction((tx) => tx.sendOffsets(consumer.groupMetadata(), at(30))))
  await scene.world.run(consumer.close())
  expect(await scene.committed()).toBe(30)
})

describe('a backward seek after a commit without a response', () => {
  /** Commits the processed offset, and aborts that call. The request reaches the coordinator only if `arrives`. */
  async function commitUnanswered({ world }, consumer, arrives) {
    const { request } = ReadyLink.prototype
    const stop = new AbortController()
    using spy = vi.spyOn(ReadyLink.prototype, 'request').mockImplementation(async function (api, ...rest) {
      if (api !== 'OffsetCommit') return request.call(this, api, ...rest)
      if (arrives) await request.call(this, api, ...rest)
      stop.abort()
      throw new ClientError('CLIENT_DISCONNECTED', 'The connection was lost', { retriable: true })
    })
    await expect(world.run(consumer.commit(undefined, { signal: stop.signal }))).rejects.toThrow()
    expect(spy).toHaveBeenCalled()
  }

  /** Commits offset 3 at the second attempt, or at the first, and then processes the records below offset 9. */
  async function startMember(scene, commit, isRetried) {
    await scene.send(repeat('v', 10))
    const consumer = scene.member({ commit, commitIntervalMs: 60_000 })
    const records = consumer.records()
    for (let offset = 0; offset <= 9; offset++) {
      await scene.world.run(records.next())
      if (offset !== 3) continue
      if (isRetried) await commitUnanswered(scene, consumer, false)
      await scene.world.run(consumer.commit())
    }
    return consumer
  }

  it.each(['auto', 'manual'])('is committed in %s mode if that commit was stored', async (commit) => {
    await using scene = await startScene({ t: 1 })
    const consumer = await startMember(scene, commit, false)
    await commitUnanswered(scene, consumer, true)
    consumer.seek(at(3)[0], 3)
    if (commit === 'manual') await scene.world.run(consumer.commit())
    await scene.world.run(consumer.close())
    expect(await scene.committed()).toBe(3)
  })

  it('keeps the member from repeating a commit that was lost', async () => {
    await using scene = await startScene({ t: 1 })
    const consumer = await startMember(scene, 'manual', true)
    await commitUnanswered(scene, consumer, false)
    consumer.seek(at(3)[0], 3)
    await scene.world.run(consumer.close())
    expect(await scene.committed()).toBe(3)
  })

  it("keeps a transaction's offset that equals the offset of that commit", async () => {
    await using scene = await startScene({ t: 1 })
    const consumer = await startMember(scene, 'manual', true)
    await scene.world.run(consumer.commit())
    consumer.seek(at(3)[0], 3)
    const producer = scene.driver.producer({ transactionalId: 'x' })
    await scene.world.run(producer.transaction((tx) => tx.sendOffsets(consumer.groupMetadata(), at(3))))
    await scene.world.run(consumer.close())
    expect(await scene.committed()).toBe(3)
  })
})
