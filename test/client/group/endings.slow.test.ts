/** Every way to consume, crossed with every way to end, on plain, compacted and transactional topics. On virtual time. */
import { expect, it } from 'vitest'
import { range, startScene } from './service-scene.ts'

const PARTITIONS = [0, 1]
const RECORD_COUNT = 120
const ENDING_AT_COUNT = 70
const SETTINGS = {
  'group.consumer.min.heartbeat.interval.ms': '100',
  'group.consumer.heartbeat.interval.ms': '200',
  'log.cleaner.backoff.ms': '100',
  'offsets.topic.num.partitions': '1',
  'transaction.state.log.num.partitions': '1',
}
const idOf = ({ partition, offset }) => `${partition}@${offset}`
const recordOf = (partition, index, key) => ({ topic: 't', partition, key, value: String(index) })
const skewedKey = (index) => (index % 3 === 0 ? 'hot' : `k${index}`)

/** Each fills the topic `t`. */
const TOPICS = {
  async plain({ driver }) {
    for (const partition of PARTITIONS)
      await driver.producer().sendAll(range(RECORD_COUNT).map((n) => recordOf(partition, n, skewedKey(n))))
  },
  async compacted({ driver, admin, world }) {
    await admin.alterConfigs([
      {
        type: 'topic',
        name: 't',
        set: { 'cleanup.policy': 'compact', 'segment.ms': 1_000, 'min.cleanable.dirty.ratio': 0.01 },
      },
    ])
    await TOPICS.plain({ driver })
    await world.machine('driver').clock.sleep(2_000)
    await driver.producer().sendAll(PARTITIONS.map((partition) => recordOf(partition, RECORD_COUNT, 'last')))
    await world.machine('driver').clock.sleep(5_000)
  },
  /** Every third transaction is aborted, and so is the last. */
  async transactional({ driver }) {
    const producer = driver.producer({ transactionalId: 'writer' })
    for (const round of range(9)) {
      const transaction = await producer.beginTransaction()
      await transaction.sendAll(
        PARTITIONS.flatMap((one) => range(20).map((n) => recordOf(one, n, skewedKey(n)))),
      )
      await (round % 3 === 2 ? transaction.abort() : transaction.commit())
    }
  },
}

const untilStopped = (loop) =>
  loop.catch((error) => (error.code === 'CLIENT_ABORTED' ? undefined : Promise.reject(error)))
const iterate = async (items, handle) => {
  for await (const item of items) for (const record of item.records ?? [item]) await handle(record)
}

/** Each handler reacts to its signal as the guide allows for its loop. */
const LOOPS = {
  records: ({ member, handle, signal }) => untilStopped(iterate(member.records({ signal }), handle)),
  batches: ({ member, handle, signal }) => untilStopped(iterate(member.batches({ signal }), handle)),
  run: ({ member, handle, signal }) =>
    member.run((record, context) => context.signal.aborted || handle(record), { signal }),
  orderByKey: ({ member, handle, signal }) =>
    member.run((record, context) => context.signal.aborted || handle(record), { signal, orderByKey: true }),
  runBatches: ({ member, handle, signal }) =>
    member.runBatches(
      async (records, context) => {
        for (const record of records) if (!context.signal.aborted) await handle(record)
      },
      { signal, recordsMax: 50 },
    ),
  pipeTo: ({ member, handle, signal }) => member.pipeTo(new WritableStream(), { signal, map: handle }),
  transform: ({ member, handle, signal, client }) =>
    member.transform(
      client.producer({ transactionalId: 'transform' }),
      async (record) => (await handle(record), { topic: 'out', value: idOf(record) }),
      { signal },
    ),
}

/** `begin` runs in the handler of one record. `isClean` says whether the loop may leave no handled record uncommitted. */
const ENDINGS = {
  stop: { isClean: () => true, begin: ({ stop }) => stop.abort() },
  // `close()` does not wait for the body of a `for await` loop.
  close: {
    isClean: (loop) => !['records', 'batches'].includes(loop),
    begin: ({ member }) => void member.close(),
  },
  revocation: { isClean: () => true, begin: ({ member }) => member.subscribe(['idle']) },
  failure: {
    isClean: (loop) => ['records', 'run', 'orderByKey', 'pipeTo'].includes(loop),
    begin: () => Promise.reject(new Error('declined')),
  },
  loss: {
    isClean: () => false,
    async begin({ scene, member }) {
      await scene.sleep(6_000)
      member.subscribe(['idle'])
    },
  },
  /** A trim overtakes the paused member. The records that it has not fetched are gone, and all others must be handled. */
  reset: {
    isClean: () => true,
    begin({ scene, member }) {
      member.pause()
      void scene.sleep(2_000).then(async () => {
        const sent = await scene.driver
          .producer()
          .sendAll(PARTITIONS.map((one) => recordOf(one, 0, 'trimmed')))
        await scene.admin.alterConfigs([{ type: 'topic', name: 't', set: { 'cleanup.policy': 'delete' } }])
        await scene.admin.deleteRecords(
          sent.map(({ partition }) => ({ topic: 't', partition, before: 'end' })),
        )
        member.resume()
      })
    },
  },
}

const CASES = Object.keys(TOPICS).flatMap((topic) =>
  Object.keys(LOOPS).flatMap((loop) => Object.keys(ENDINGS).map((ending) => [loop, ending, topic])),
)

it.each(CASES)('%s, ended by a %s, on a %s topic', async (loop, ending, topic) => {
  await using scene = await startScene({ t: 2, idle: 1, out: 1 }, { settings: SETTINGS })
  const { world, admin } = scene
  await world.run(TOPICS[topic](scene))
  const expected = await scene.read('t')
  expect(expected.length < 2 * RECORD_COUNT).toBe(topic === 'compacted')
  async function committed() {
    const [{ offsets }] = await world.run(admin.listGroupOffsets(['g']))
    return PARTITIONS.map(
      (index) => offsets.find((one) => one.topic === 't' && one.partition === index)?.offset ?? 0,
    )
  }

  async function serve(name, begin) {
    const client = world.client(name)
    const stop = new AbortController()
    const options = { isolation: 'read_committed', onOutOfRange: 'beginning', handlerTimeoutMs: 5_000 }
    const member = scene.member({ ...options, commit: loop === 'transform' ? 'manual' : 'auto' }, client)
    const handled = []
    let count = 0
    const handle = async (record) => {
      if (++count === ENDING_AT_COUNT) await begin({ scene, member, stop })
      await world.machine(name).clock.sleep(String(record.key) === 'hot' ? 30 : 10)
      handled.push(idOf(record))
    }
    const ended = LOOPS[loop]({ member, client, handle, signal: stop.signal }).catch(({ message }) => message)
    await world.clock.advance(20_000)
    stop.abort()
    const error = await world.run(ended)
    await world.run(client.close())
    return { handled, error }
  }

  const first = await serve('a', ENDINGS[ending].begin)
  expect(first.error).toBe(ending === 'failure' ? 'declined' : undefined)
  const offsets = await committed()
  const idsWhere = (holds) =>
    expected.filter(({ partition, offset }) => holds(offset < offsets[partition])).map(idOf)
  const [passed, left] = [idsWhere((isPassed) => isPassed), idsWhere((isPassed) => !isPassed)]
  expect(
    passed.filter((id) => !first.handled.includes(id)),
    'skipped',
  ).toEqual([])
  if (ending === 'reset') expect(left).toEqual([])

  const second = await serve('b', () => undefined)
  // Only `orderByKey` may skip records above the committed offset, if they have finished.
  const isSkipped = (id) =>
    loop === 'orderByKey' && first.handled.includes(id) && !second.handled.includes(id)
  expect(second.handled.toSorted()).toEqual(left.filter((id) => !isSkipped(id)).toSorted())
  if (ENDINGS[ending].isClean(loop))
    expect([...first.handled, ...second.handled].toSorted(), 'repeated').toEqual(
      expected.map(idOf).toSorted(),
    )
  const ranges = await world.run(
    admin.listOffsetRanges(PARTITIONS.map((partition) => ({ topic: 't', partition }))),
  )
  expect(await committed(), 'committed').toEqual(ranges.map(({ endOffset }) => endOffset))
  if (loop === 'transform')
    expect((await scene.read('out')).map(({ value }) => value).sort()).toEqual(expected.map(idOf).sort())
})
