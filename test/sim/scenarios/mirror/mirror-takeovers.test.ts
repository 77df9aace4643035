/** Switches, failovers and returns that meet each other, a third cluster, or a mistake (docs/development/faults.md MR5 to MR8). */
import { describe, expect, it } from 'vitest'
import { reopenTopics } from '../../../../src/mirror/fail-over.ts'
import { readPositions, writePositions } from '../../../../src/mirror/positions.ts'
import { MirrorState } from '../../../../src/protocol/messages/mirrors.ts'
import { begin, codesOf, commit, configure, recreate, ROUND_MS, start } from '../../support/mirror-steps.ts'
import { ALL } from '../../support/mirror-world.ts'
import { TIERED } from '../../support/tiered-world.ts'

const CONSISTENT = { isConsistent: true }
const TWO_TOPICS = { topics: [{ name: 't' }, { name: 'u' }] }

async function followAwhile(world, ...args) {
  const mirror = world.follow(...args)
  await world.pass(6000)
  await mirror.stop()
}

describe('After a takeover', () => {
  it('MR8: the clusters have issued different producer IDs', async () => {
    const world = await start()
    const { east, west } = world
    await world.send(east, 't', ['a'])
    await followAwhile(world)
    await world.command('failover')
    await world.send(west, 't', ['b'])
    await world.run((await begin(world, west, 'x', [['t', 'c']])).commit())
    await world.command('return', west, east)
    await followAwhile(world, west, east)
    await world.command('switch', west, east)
    for (const value of ['d', 'e']) await world.send(east, 't', [value])
    const ids = []
    for (const cluster of [east, west])
      for (const { producerId } of await world.run(
        world.admin(cluster).describeProducers([{ topic: 't', partition: 0 }]),
      ))
        ids.push(producerId)
    expect(new Set(ids).size).toBe(5)
    // IDs also differ by chance, so count their ranges: one from before the mirror, and one for each cluster.
    expect(new Set(ids.map((id) => Math.floor(id / 2 ** 42))).size, 'MR8').toBe(3)
  })

  it('return and verify name a partition that only the old primary has', async () => {
    const world = await start()
    const { east, west } = world
    await world.send(east, 't', ['a'])
    await followAwhile(world)
    await world.command('failover')
    await world.run(world.admin(east).createPartitions([{ name: 't', count: 2 }]))
    for (const isDryRun of [true, false])
      expect((await world.command('return', west, east, { isDryRun })).findings).toMatchObject([
        { code: 'partition-count', severity: 'note' },
      ])
    expect(codesOf(await world.command('verify', west, east))).toEqual(['partition-count'])
    await world.run(world.admin(west).createPartitions([{ name: 't', count: 2 }]))
    expect(codesOf(await world.command('verify', west, east))).toEqual([])
  })

  it('a return copies a log again that starts after the takeover', async () => {
    const world = await start()
    const { east, west } = world
    await world.send(east, 't', ['a'])
    await followAwhile(world)
    await world.command('failover')
    await world.send(east, 't', ['b', 'c'])
    await world.run(world.admin(east).deleteRecords([{ topic: 't', partition: 0, before: 2 }]))
    expect(codesOf(await world.command('return', west, east))).toEqual([])
    await followAwhile(world, west, east)
    expect(await world.values(east, 't')).toEqual(['0:a'])
  })

  it('a return and a switch back work with a broker of each cluster down', async () => {
    const world = await start({ brokers: 3 })
    const { east, west } = world
    await world.send(east, 't', ['a'])
    await followAwhile(world)
    await world.send(east, 't', ['tail'])
    const lost = east.leader('t')
    east.kill(lost, 'power cut')
    west.kill(west.leader('t'), 'power cut')
    await world.command('failover')
    await world.send(west, 't', ['b'])
    const { tails } = await world.command('return', west, east)
    expect(await world.values(east, tails[0].keptIn)).toEqual(['1:tail'])
    await followAwhile(world, west, east)
    await world.command('switch', west, east)
    await world.run(east.revive(lost))
    await east.untilWhole()
    await world.run(world.admin(east).electLeaders(null))
    await world.run(() => east.leader('t') === lost)
    expect(await world.values(east, 't')).toEqual(['0:a', '1:b'])
  })

  it('a deleted topic does not come back, and a new one at the old source is not copied', async () => {
    const world = await start(TWO_TOPICS)
    const { east, west } = world
    await world.send(east, 't', ['a'])
    const mirror = world.follow()
    await world.pass(3000)
    await world.command('switch')
    await world.run(world.admin(west).deleteTopics(['t']))
    await world.run(world.admin(east).createTopics([{ name: 'new', partitions: 1 }]))
    await world.pass(ROUND_MS)
    expect((await world.run(world.admin(west).listTopics())).map(({ name }) => name)).toEqual(['u'])
    expect(mirror.errors()).toEqual(['after-switch new'])
  })

  it('MR6: a reopened source is the newer primary', async () => {
    const world = await start()
    const { east, west } = world
    await world.send(east, 't', ['a'])
    await followAwhile(world)
    await world.command('switch')
    await world.send(west, 't', ['lost'])
    await world.run(reopenTopics(world.process(west, east).sides, ALL, false))
    await world.send(east, 't', ['b', 'c'])
    expect(await world.refusal('return', west, east)).toEqual(['not-switched'])
    const { tails } = await world.command('return', east, west)
    expect(await world.values(west, tails[0].keptIn)).toEqual(['1:lost'])
    expect(await world.values(east, 't')).toEqual(['0:a', '1:b', '2:c'])
  })

  it('MR7: a cluster that was once a consistent copy returns with its whole tail', async () => {
    const world = await start()
    const { east, west } = world
    await world.send(east, 't', ['a'])
    await followAwhile(world, east, west, CONSISTENT)
    await world.command('switch')
    await world.command('return', west, east, CONSISTENT)
    await world.send(west, 't', ['b'])
    await followAwhile(world, west, east, CONSISTENT)
    await world.run((await begin(world, west, 'x', [['t', 'lost']])).commit())
    await world.command('failover', west, east)
    const { tails } = await world.command('return', east, west, CONSISTENT)
    expect(await world.values(west, tails[0].keptIn)).toEqual(['2:lost'])
    expect(await world.values(west, 't')).toEqual(['0:a', '1:b'])
  })

  it('a return after a switch keeps a compacted topic, however late it comes', async () => {
    const configs = { 'cleanup.policy': 'compact', 'delete.retention.ms': '1000' }
    const world = await start({ topics: [{ name: 't', configs }] })
    const { east, west } = world
    await world.send(east, 't', ['a'], { key: 'k' })
    await followAwhile(world)
    await world.command('switch')
    await world.pass(5000)
    await world.command('return', west, east)
    expect(await world.values(east, 't')).toEqual(['0:a'])
  })

  it('MR7: a compacted topic’s tail has a transaction that was open at the cut', async () => {
    const world = await start({ topics: [{ name: 't', configs: { 'cleanup.policy': 'compact' } }] })
    const { east, west } = world
    await world.send(east, 't', ['a'], { key: 'a' })
    const transaction = await begin(world, east, 'x', [])
    await world.run(transaction.send({ topic: 't', key: 'b', value: 'lost' }))
    await followAwhile(world, east, west, CONSISTENT)
    await world.run(transaction.commit())
    await world.command('failover')
    const { tails } = await world.command('return', west, east, CONSISTENT)
    expect(tails).toMatchObject([{ recordCount: 1 }])
    expect(await world.values(east, tails[0].keptIn)).toEqual(['1:lost'])
  })

  it.each([
    ['plain', { resumeOffset: 300 }],
    ['consistent', { isConsistent: true, resumeOffset: 300 }],
    ['tiered', { hasBuckets: true, configs: TIERED }],
  ])('MR3: a %s return keeps the log before overlapping transactions', async (_name, plan) => {
    const { isConsistent = false, hasBuckets = false, configs = {} } = plan
    const world = await start({ brokers: 3, hasBuckets, topics: [{ name: 't', configs }] })
    const { east, west } = world
    const records = (count, value) => Array.from({ length: count }, (_, index) => ['t', `${value}-${index}`])
    await world.run((await begin(world, east, 'alone', records(299, 'old'))).commit())
    await world.pass(100)
    let open = await begin(world, east, 'first', records(100, 'first'))
    for (let count = 0; count < 14; count++) {
      const next = await begin(world, east, `x${count}`, records(100, count))
      await world.run(count % 3 === 1 ? open.abort() : open.commit())
      await world.pass(100)
      open = next
    }
    await followAwhile(world, east, west, { isConsistent })
    await world.command('failover')
    await world.send(west, 't', ['new'])
    // The bucket gets no record of the tail, so the copy continues at the bucket's end.
    if (hasBuckets)
      await configure(world, east, {
        'remote.log.copy.disable': 'true',
        'local.retention.ms': '-2',
        'local.retention.bytes': '-2',
      })
    await world.run(open.commit())

    const { tails, resumeOffsets } = await world.command('return', west, east, { isConsistent })
    const back = world.follow(west, east, { isConsistent })
    await world.pass(8000)

    expect(tails).toMatchObject([{ mayBeEmptied: true, recordCount: 100 }])
    expect(resumeOffsets.get('t-0'), 'MR3').toBe(plan.resumeOffset ?? tails[0].commonEndOffset)
    expect(back.errors()).toEqual([])
    expect(await world.values(east, 't'), 'MR3').toEqual(await world.values(west, 't'))
  })

  it('a queue forgets what it acknowledged in the tail', async () => {
    const world = await start()
    const { east, west } = world
    const work = async (hangsAt) => {
      const { node, sides } = world.process(east, west)
      const seen = []
      void sides.source.client
        .queue({ group: 'q', topics: ['t'], from: 'beginning' })
        .run(async ({ value }) => {
          seen.push(Buffer.from(value).toString())
          if (seen.at(-1) === hangsAt) await new Promise(() => undefined)
        })
      await world.pass(8000)
      node.crash()
      await world.pass(60_000)
      return seen.sort()
    }
    await world.send(east, 't', ['a'])
    await followAwhile(world)
    await world.send(east, 't', ['lost'])
    expect(await work('a')).toEqual(['a', 'lost'])
    await world.command('failover')
    await world.send(west, 't', ['new'])
    await world.command('return', west, east)
    await world.command('switch', west, east)
    expect(await work(null)).toEqual(['a', 'new'])

    // Without a delivery state to compare, as from Kafka, the mirror rewrites even a start offset that is equal.
    const { client } = world.side(east)
    const read = await world.run(readPositions(client, new Set(['t']), {}))
    const positions = JSON.parse(
      JSON.stringify(read, (key, value) => (key === 'delivery' ? undefined : value)),
    )
    await world.send(east, 't', ['b', 'c'])
    expect(await work('b')).toEqual(['b', 'c'])
    await world.run(writePositions(client, positions, () => 4, {}, true))
    expect(await work(null), 'MR5').toEqual(['b', 'c'])
  })

  it('writes to a topic that the old source has created again are late', async () => {
    const world = await start()
    await world.send(world.east, 't', ['a', 'b'])
    const mirror = world.follow()
    await world.pass(3000)
    await world.command('switch')
    await recreate(world, world.east, 't')
    await world.send(world.east, 't', ['late'])
    await world.pass(ROUND_MS)
    expect(mirror.errors()).toEqual(['late-write t-0'])
  })

  it('a new topic is copied although an earlier one of its name was switched', async () => {
    const world = await start(TWO_TOPICS)
    const { east, west } = world
    await followAwhile(world)
    await world.command('switch', east, west, { filter: { topics: ['t'], excluded: [] } })
    await world.run(world.admin(west).deleteTopics(['t']))
    await recreate(world, east, 't')
    await world.send(east, 't', ['a'])
    expect(await world.refusal('switch')).toEqual(['not-linked'])
    await followAwhile(world)
    expect(await world.values(west, 't')).toEqual(['0:a'])
  })
})

describe('A switch', () => {
  it('leaves no topic behind unless asked to', async () => {
    const world = await start()
    await followAwhile(world)
    await world.run(world.admin(world.east).createTopics([{ name: 'new', partitions: 1 }]))
    expect(await world.refusal('switch')).toEqual(['not-linked'])
    expect(
      await world.refusal('switch', world.east, world.west, { filter: { topics: [], excluded: ['new'] } }),
    ).toEqual([])
  })

  it('stops before it opens topics if other state cannot be copied', async () => {
    const world = await start()
    const { east, west } = world
    await followAwhile(world)
    const conflict = async () => [
      { code: 'state-conflict', severity: 'error', subject: 's', message: 'm', remedy: 'r' },
    ]
    for (const step of ['compare', 'copy']) {
      const copier = { name: 's', compare: async () => [], copy: async () => [], [step]: conflict }
      expect(await world.refusal('switch', east, west, { stateCopiers: [copier] })).toEqual([
        'state-conflict',
      ])
      await world.send(east, 't', [step])
      await expect(world.send(west, 't', [step])).rejects.toThrow('read-only copy')
    }
  })

  it('and a verification notice a topic that could not be linked', async () => {
    const world = await start(TWO_TOPICS)
    await world.run(world.admin(world.west).createTopics([{ name: 'u', partitions: 1 }]))
    await world.send(world.west, 'u', ['own'])
    await followAwhile(world)
    expect(codesOf(await world.command('verify'))).toEqual(['not-linked'])
    expect(await world.refusal('switch')).toEqual(['not-linked'])
  })

  it('back leaves no topic behind that has not returned', async () => {
    const world = await start(TWO_TOPICS)
    const { east, west } = world
    await followAwhile(world)
    await world.command('switch')
    await world.command('return', west, east, { filter: { topics: ['t'], excluded: [] } })
    expect(await world.refusal('switch', west, east)).toEqual(['needs-return'])
  })

  it('names a stuck partition in its dry run', async () => {
    const world = await start({ brokers: 3, topics: [{ name: 't', replicationFactor: 2 }] })
    const { east, west } = world
    world.follow()
    await world.loseTail(east, 't', () => world.send(east, 't', ['lost']).then(() => world.pass(ROUND_MS)))
    await world.pass(ROUND_MS)
    expect(codesOf(await world.command('switch', east, west, { isDryRun: true }))).toEqual(['diverged'])
  })

  it('back is refused if the old primary has deleted records that the source still has', async () => {
    const world = await start()
    const { east, west } = world
    await world.send(east, 't', ['a', 'b'])
    await followAwhile(world)
    await world.command('failover')
    await world.run(world.admin(east).deleteRecords([{ topic: 't', partition: 0, before: 1 }]))
    for (const isDryRun of [true, false])
      expect((await world.command('return', west, east, { isDryRun })).findings).toMatchObject([
        { code: 'starts-later', severity: 'note' },
      ])
    expect(await world.refusal('switch', west, east)).toEqual(['starts-later'])
    const mirror = world.follow(west, east)
    await world.pass(6000)
    expect(codesOf(mirror.status)).toEqual(['starts-later'])
    await world.command('resync', west, east, { isFromStart: true })
    await world.command('switch', west, east)
    expect(await world.values(east, 't')).toEqual(['0:a', '1:b'])
  })
})

describe('A failover', () => {
  it('MR5: keeps the output of the positions that an interrupted switch has written', async () => {
    const world = await start(TWO_TOPICS)
    const { east, west } = world
    await followAwhile(world, east, west, CONSISTENT)
    await world.send(east, 't', ['a'])
    await world.send(east, 'u', ['A'])
    await commit(world, east, 'g', 1)
    const { sides, node } = world.begin('switch', east, west)
    const enter = sides.target.enter.bind(sides.target)
    let isOpening = false
    sides.target.enter = (state, ...rest) => {
      isOpening = state === MirrorState.SWITCHED
      return isOpening ? new Promise(() => undefined) : enter(state, ...rest)
    }
    await world.run(() => isOpening)
    node.crash()
    world.killAll(east)
    await world.command('failover')
    expect([await world.position(west, 'g', 't'), await world.values(west, 'u')]).toEqual([1, ['0:A']])
  })

  it('MR5: keeps no part of a transaction that includes a topic which is no longer followed', async () => {
    const world = await start(TWO_TOPICS)
    const { east, west } = world
    await world.send(east, 't', ['a'])
    const mirror = world.follow(east, west, CONSISTENT)
    await world.pass(6000)
    await recreate(world, east, 'u')
    await world.pass(7000)
    const halves = [
      ['t', 'first'],
      ['u', 'second'],
    ]
    await world.run((await begin(world, east, 'x', halves)).commit())
    await world.pass(8000)
    expect(codesOf(mirror.status)).toContain('no-cut')
    await world.command('failover')
    expect(await world.values(west, 't')).toEqual(['0:a'])
  })

  it('MR5: completes a return whose source was lost during the truncation', async () => {
    const world = await start()
    const { east, west } = world
    await world.send(east, 't', ['a'])
    await followAwhile(world)
    await world.command('failover')
    await world.send(east, 't', ['tail'])
    await commit(world, east, 'g', 2)
    const { sides, result } = world.begin('return', west, east)
    const enter = sides.target.enter.bind(sides.target)
    sides.target.enter = (state, ...rest) => {
      if (state === MirrorState.RETURNING) world.killAll(west)
      return enter(state, ...rest)
    }
    await expect(world.run(result, 300_000)).rejects.toThrow()
    await world.command('failover', west, east)
    await world.send(east, 't', ['b'])
    expect([await world.values(east, 't'), await world.position(east, 'g', 't')]).toEqual([['0:a', '1:b'], 1])
  })

  it('works when the target’s key store is full', async () => {
    const world = await start({ settings: { 'keys.max.bytes': '10000' } })
    const { client } = world.side(world.west)
    await world.run(client.keys().put('large', 'v'.repeat(9400)))
    await world.send(world.east, 't', ['a'])
    await followAwhile(world)
    await world.command('failover')
    await world.send(world.west, 't', ['b'])
    expect(await world.values(world.west, 't')).toEqual(['0:a', '1:b'])
  })

  it('reports since when a partition was unreachable, although others were not', async () => {
    const world = await start({ brokers: 3, topics: [{ name: 't', partitions: 3, replicationFactor: 1 }] })
    const { east, west } = world
    world.follow()
    await world.pass(5000)
    east.kill(east.leader('t'), 'power cut')
    const lostMs = world.side(west).clock.wallTimeMs()
    await world.pass(40_000)
    expect((await world.command('failover')).sourceSeenMs).toBeLessThan(lostMs + 5000)
  })

  it('serves the first group and transaction while a broker is down', async () => {
    const world = await start({ brokers: 3 })
    const { west } = world
    await followAwhile(world)
    await world.run(west.end(west.hosts[2], 'close'))
    await world.command('failover')
    await world.run((await begin(world, west, 'x', [['t', 'a']])).commit())
    await commit(world, west, 'g', 1)
    expect(await world.position(west, 'g', 't')).toBe(1)
  })

  it('names the part that keeps it from opening the topics', async () => {
    const world = await start()
    await followAwhile(world)
    const stateCopiers = [{ name: 'schemas', beforeOpening: () => Promise.reject(new Error('no leader')) }]
    expect(await world.refusal('failover', world.east, world.west, { stateCopiers })).toEqual([
      'state-failed',
    ])
    expect(await world.refusal('failover')).toEqual([])
  })

  it('aborts if a transaction stays open', async () => {
    const world = await start()
    await begin(world, world.east, 'x', [['t', 'a']])
    await followAwhile(world, world.east, world.west, CONSISTENT)
    const { sides, result } = world.begin('failover', world.east, world.west)
    sides.target.admin.abortTransaction = () => world.sleep(100)
    await expect(world.run(result)).rejects.toThrow('Cannot abort')
  })
})

describe('A third cluster', () => {
  it('MR6: takes over from a copy that has itself taken over, which then returns', async () => {
    const world = await start()
    const { east, west } = world
    const north = await world.startNorth()
    await world.send(east, 't', ['a'])
    await followAwhile(world)
    const mirror = world.follow(west, north)
    await world.pass(3000)
    await world.command('switch')
    await world.command('failover', west, north)
    await world.send(west, 't', ['late'])
    await world.pass(ROUND_MS)
    expect(mirror.errors()).toEqual(['late-write t-0'])
    const { tails } = await world.command('return', north, west, { mirror: 'back' })
    expect(await world.values(west, tails[0].keptIn)).toEqual(['1:late'])
  })

  it('cannot mirror a copy consistently, and is told when its source has retired', async () => {
    const world = await start()
    const { east, west } = world
    const north = await world.startNorth()
    await followAwhile(world, east, west, CONSISTENT)
    const chained = world.follow(west, north, { mirror: 'chained', ...CONSISTENT })
    await world.pass(3000)
    expect(chained.errors()).toEqual(['source-is-copy t'])
    await chained.stop()
    const beside = world.follow(east, north)
    await world.command('switch')
    await world.pass(ROUND_MS)
    expect(beside.errors()).toEqual(['source-retired t'])
  })
})
