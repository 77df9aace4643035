/** A mirror between two simulated clusters, one situation at a time (docs/development/faults.md MR1 to MR7). */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { BackupClient } from '../../../../src/client/backup/backup-client.ts'
import { MirrorState } from '../../../../src/protocol/messages/mirrors.ts'
import { Cuts } from '../../../../src/services/cuts/cuts.ts'
import { ALL } from '../../support/mirror-world.ts'
import { begin, commit, COMPACTED, NEVER, ROUND_MS, start } from '../../support/mirror-steps.ts'
import { TIERED } from '../../support/tiered-world.ts'
import { reopenTopics } from '../../../../src/mirror/fail-over.ts'
import { readMirrorStatuses } from '../../../../src/health/mirror-status.ts'

/** The simulated clocks start here. */
const TIMESTAMP = Date.UTC(2026, 0)

describe('A mirror', () => {
  it('copies committed records at their offsets, and follows topics, partitions, configs, the log start and positions', async () => {
    const world = await start({
      topics: [{ name: 't', configs: { 'max.message.bytes': '3000000', 'segment.ms': '99999' } }],
    })
    const { east, west } = world
    await world.send(east, 't', ['deleted', 'a'], { key: 'k', headers: { h: 'v' }, timestamp: TIMESTAMP - 5 })
    await world.run((await begin(world, east, 'x', [['t', 'aborted']])).abort())
    await world.run((await begin(world, east, 'x', [['t', 'committed']])).commit())
    const large = world.side(east).client.producer({ batchBytesMax: 3_000_000 })
    await world.run(large.send({ topic: 't', value: 'x'.repeat(1_500_000) }))
    const open = await begin(world, east, 'y', [['t', 'open']])
    await commit(world, east, 'g', 8)
    await world.run(world.admin(east).deleteRecords([{ topic: 't', partition: 0, before: 1 }]))
    const mirror = world.follow()
    await world.pass(5000)
    expect((await world.read(west, 't'))[0].map(({ offset }) => offset)).toEqual([1, 4, 6])
    expect(await world.read(west, 't')).toEqual(await world.read(east, 't'))
    expect(await world.position(west, 'g', 't'), 'MR5: no position is ahead of the copy').toBe(7)
    expect(mirror.status.partitions).toMatchObject([{ lagRecords: 1, isStuck: false }])
    expect(mirror.status.partitions[0].lagMs).toBeGreaterThan(3000)

    await world.run(open.commit())
    const admin = world.admin(east)
    await world.run(admin.createTopics([{ name: 'new', partitions: 1, configs: COMPACTED }]))
    await world.run(admin.createPartitions([{ name: 't', count: 2 }]))
    await world.run(
      admin.alterConfigs([{ type: 'topic', name: 't', set: { 'retention.ms': '-1', 'segment.ms': null } }]),
    )
    await world.run(admin.deleteRecords([{ topic: 't', partition: 0, before: 5 }]))
    await world.send(east, 't', ['second'], { partition: 1 })
    await world.send(
      east,
      'new',
      Array.from({ length: 30 }, (_, index) => `${index}`.padEnd(200)),
      { key: 'k' },
    )
    await world.pass(ROUND_MS)
    expect(await world.read(west, 't')).toEqual(await world.read(east, 't'))
    expect((await world.read(west, 'new'))[0].at(-1).offset).toBe(29)
    expect(await world.position(west, 'g', 't')).toBe(8)
    const [{ configs }] = await world.run(world.admin(west).describeConfigs([{ type: 'topic', name: 't' }]))
    expect(
      configs
        .filter(({ source }) => source === 'topic')
        .map(({ name }) => name)
        .sort(),
    ).toEqual(['max.message.bytes', 'retention.ms'])
    expect(mirror.errors()).toEqual([])
    expect(
      mirror.status.partitions.map(({ lagRecords, lagMs }) => lagRecords + Math.floor(lagMs / 500)),
    ).toEqual([0, 0, 0])
    const { partitions, findings } = await world.command('verify')
    expect([partitions.map(({ isEqual }) => isEqual), findings]).toEqual([[true, true, true], []])
    await mirror.stop()
  })

  it('MR1, MR2: refuses every other writer, and a mirror that has missed a change of state', async () => {
    const world = await start()
    const { east, west } = world
    await world.send(east, 't', ['a'])
    world.follow()
    await world.pass(2000)
    await expect(world.send(west, 't', ['b']), 'MR1').rejects.toThrow(
      /read-only copy that mirror dr maintains. Write to cluster simulated-cluster-0001/,
    )
    const { client, admin, cluster } = world.side(west)
    const policy = { code: 'POLICY_VIOLATION' }
    await expect(
      world.run(admin.deleteRecords([{ topic: 't', partition: 0, before: 1 }])),
      'MR1',
    ).rejects.toMatchObject(policy)
    const range = { topic: 't', partition: 0, startOffset: 1, endOffset: 5, logStartOffset: 0 }
    await expect(
      world.run(new BackupClient(client).restoreBatches({ ...range, batches: [] })),
      'MR1',
    ).rejects.toMatchObject(policy)
    const link = cluster.findLeaderLink('t', 0, 'requests')
    const marker = {
      producerId: 7,
      producerEpoch: 0,
      coordinatorEpoch: 0,
      transactionResult: false,
      topics: [{ name: 't', partitionIndexes: [0] }],
    }
    const { markers } = await world.run(link.request('WriteTxnMarkers', { markers: [marker] }))
    expect(markers[0].topics[0].partitions[0].errorCode, 'MR1: the marker is omitted, not refused').toBe(0)
    const stale = (await world.run(world.side(west).listLinks(NEVER))).get('t')
    const [sealed] = await world.run(world.side(west).enter(MirrorState.SEALED, [stale], NEVER))
    await expect(
      world.run(world.side(west).enter(MirrorState.SEALED, [stale], NEVER)),
      'MR2',
    ).rejects.toMatchObject({ code: 'INVALID_UPDATE_VERSION' })
    const append = (ignoresWindows) =>
      world.run(
        link.request('MirrorBatches', {
          timeoutMs: 1000,
          ignoresWindows,
          partitions: [{ ...range, generation: stale.generation, records: [] }],
        }),
      )
    expect(JSON.stringify(await append(false))).toContain('older than 0.6.0')
    await append(true)
    const [end] = await world.run(
      world.side(west).getEnds([{ ...range, generation: sealed.generation }], NEVER),
    )
    expect(end.endOffset, 'MR1').toBe(1)
  })

  it('is replaced by a standby when it crashes, and keeps to its rate', async () => {
    const world = await start()
    const { east, west } = world
    await world.send(
      east,
      't',
      Array.from({ length: 100 }, (_, index) => `${index}`.padEnd(1000)),
    )
    const instances = [0, 1].map(() => world.follow(east, west, { bytesPerSecond: 10_000 }))
    await world.pass(4000)
    expect((await world.values(west, 't')).length).toSatisfy((count) => count > 20 && count < 50)
    expect(instances.filter(({ status }) => status !== null)).toHaveLength(1)
    instances.find(({ status }) => status !== null).node.crash()
    await world.pass(25_000)
    expect(await world.read(west, 't')).toEqual(await world.read(east, 't'))
  })
})

describe('Bad input to a mirror', () => {
  it.each(['running', 'stopped'])(
    'MR4: notices an unclean election at the source while it is %s, and a resync keeps the lost records',
    async (when) => {
      const world = await start({
        brokers: 3,
        topics: [
          { name: 't', replicationFactor: 2, configs: { 'min.insync.replicas': '1' } },
          { name: 'other' },
        ],
      })
      const { east, west } = world
      await world.send(east, 't', ['a'])
      let mirror = world.follow()
      await world.loseTail(east, 't', async () => {
        await world.send(east, 't', ['lost', 'same'], { timestamp: TIMESTAMP })
        await world.pass(6000)
        if (when === 'stopped') await mirror.stop()
      })
      await world.send(east, 't', ['new', 'same', 'later'], { timestamp: TIMESTAMP })
      await world.send(east, 'other', ['x'])
      if (when === 'stopped') mirror = world.follow()
      await world.pass(ROUND_MS)
      expect(mirror.errors(), 'MR4').toEqual(['diverged t-0'])
      expect([await world.values(west, 't'), await world.values(west, 'other')], 'MR4').toEqual([
        ['0:a', '1:lost', '2:same'],
        ['0:x'],
      ])
      expect((await world.command('verify')).findings.map(({ message }) => message)).toEqual([
        'The record at offset 1 of t-0 differs',
        'The copy of t-0 ends at offset 3, and it is stuck',
      ])

      const { tails } = await world.command('resync')
      expect(await world.values(west, tails.find(({ keptIn }) => keptIn !== null).keptIn), 'MR7').toEqual([
        '1:lost',
        '2:same',
      ])
      await world.pass(ROUND_MS)
      expect([await world.values(west, 't'), mirror.errors()]).toEqual([
        ['0:a', '1:new', '2:same', '3:later'],
        [],
      ])
    },
  )

  it('MR4: notices other records in the same leader epoch, as after a source is put back from a snapshot', async () => {
    const world = await start()
    const { east, west } = world
    await world.send(east, 't', ['a', 'b'])
    const first = world.follow()
    await world.pass(3000)
    await first.stop()
    const { log } = east.leader('t').broker.view.partitions.lookup('t', 0)
    await world.run(log.truncateTo(1))
    log.startEpoch(0, 1)
    await world.send(east, 't', ['c', 'd'])
    const mirror = world.follow()
    await world.pass(5000)
    expect([mirror.errors(), await world.values(west, 't')], 'MR4').toEqual([
      ['diverged t-0'],
      ['0:a', '1:b'],
    ])
  })

  it('keeps the copy of a topic that is deleted or recreated, until a resync', async () => {
    const world = await start()
    const { east, west } = world
    await world.send(east, 't', ['old'])
    const mirror = world.follow()
    await world.pass(2000)
    await world.run(world.admin(east).deleteTopics(['t']))
    await world.pass(ROUND_MS)
    expect(mirror.errors()).toEqual(['source-deleted t'])
    await world.run(world.admin(east).createTopics([{ name: 't', partitions: 1 }]))
    await world.send(east, 't', ['new', 'newer'])
    await world.pass(ROUND_MS)
    expect([mirror.errors(), await world.values(west, 't')], 'MR4').toEqual([
      ['source-recreated t'],
      ['0:old'],
    ])
    expect(mirror.status.partitions).toMatchObject([{ isStuck: true }])
    const { tails } = await world.command('resync')
    await world.pass(ROUND_MS)
    expect([await world.values(west, tails[0].keptIn), await world.values(west, 't')]).toEqual([
      ['0:old'],
      ['0:new', '1:newer'],
    ])
  })

  it('reports records that expired before they were copied, also after a restart, and blocks a switch until that is accepted', async () => {
    const world = await start()
    const { east, west } = world
    let mirror = world.follow()
    await world.pass(2000)
    await mirror.stop()
    await world.send(east, 't', ['a', 'b', 'c'])
    await world.run(world.admin(east).deleteRecords([{ topic: 't', partition: 0, before: 2 }]))
    for (let count = 0; count < 2; count++) {
      mirror = world.follow()
      await world.pass(5000)
      expect(mirror.status.findings, 'MR4').toMatchObject([
        { code: 'expired', message: expect.stringContaining('2 offsets of t-0 below 2') },
      ])
      await mirror.stop()
    }
    expect(await world.refusal('switch')).toEqual(['expired'])
    await world.command('resync')
    await world.command('switch')
    expect(await world.values(west, 't')).toEqual(['2:c'])
  })

  it('leaves a target topic with other data alone, and refuses a loop and a mirror of itself', async () => {
    const world = await start({ topics: [{ name: 't' }, { name: 'used' }] })
    const { east, west } = world
    await world.run(world.admin(west).createTopics([{ name: 'used', partitions: 1 }]))
    await world.send(west, 'used', ['own'])
    await world.send(east, 'used', ['theirs'])
    const mirror = world.follow()
    await world.pass(3000)
    const [back, itself] = [
      world.follow(west, east, { mirror: 'back' }),
      world.follow(east, east, { mirror: 'self' }),
    ]
    await world.pass(5000)
    expect([mirror.errors(), back.errors(), itself.errors()]).toEqual([
      ['target-has-data used'],
      ['loop t', 'target-has-data used'],
      ['loop the source'],
    ])
    await world.send(east, 't', ['still writable'])
    expect(await world.values(west, 'used')).toEqual(['0:own'])
  })

  it("survives an unreachable source, and a new instance still knows the source's end offsets", async () => {
    const world = await start()
    const { east, west } = world
    await world.send(east, 't', ['a'])
    await begin(world, east, 'x', [['t', 'open']])
    const first = world.follow()
    await world.pass(5000)
    world.killAll(east)
    await first.stop()
    const mirror = world.follow()
    await world.pass(20_000)
    expect(mirror.errors()).toEqual(['source-unreachable the source'])
    expect(mirror.status.partitions).toMatchObject([
      { sourceEndOffset: 2, copiedEndOffset: 1, isStuck: true },
    ])
    expect(mirror.status.partitions[0].lagMs).toBeGreaterThan(20_000)
    await world.reviveAll(east)
    await world.send(east, 't', ['b'])
    await world.pass(60_000)
    expect([mirror.errors(), await world.values(west, 't')]).toEqual([[], ['0:a', '2:b']])
  })
})

describe('A switch', () => {
  it('MR6: fences the source, waits for its transactions, takes the last positions, and can be reversed without a copy', async () => {
    const world = await start({ topics: [{ name: 't' }, { name: 'stays' }] })
    const { east, west } = world
    const filter = { topics: ['t'], excluded: [] }
    const mirror = world.follow()
    await world.pass(2000)
    await mirror.stop()
    await world.send(east, 't', ['a'])
    await commit(world, east, 'g', 1)
    const open = await begin(world, east, 'x', [['t', 'b']])
    expect((await world.command('switch', east, west, { filter, isDryRun: true })).partitions).toMatchObject([
      { sourceEndOffset: 2, copiedEndOffset: 0 },
    ])

    expect(await world.refusal('switch', east, west, { filter, timeoutMs: 2000 }), 'MR6').toEqual([
      'open-transaction',
    ])
    await world.send(east, 't', ['c'])
    await expect(world.send(west, 't', ['no']), 'MR6').rejects.toThrow('read-only')

    const switching = world.begin('switch', east, west, { filter })
    await world.pass(2000)
    await expect(world.send(east, 't', ['no']), 'MR6').rejects.toThrow(
      'mirror dr has made the topic read-only',
    )
    await world.run(open.commit())
    await world.run(switching.result)
    await world.send(west, 't', ['d'])
    expect([await world.values(west, 't'), await world.position(west, 'g', 't')], 'MR6').toEqual([
      ['0:a', '1:b', '2:c', '4:d'],
      1,
    ])
    await expect(world.send(west, 'stays', ['no'])).rejects.toThrow('read-only')

    const { tails, resumeOffsets } = await world.command('return', west, east)
    expect([tails[0].recordCount, resumeOffsets.get('t-0')]).toEqual([0, 4])
    await world.command('switch', west, east)
    await world.send(east, 't', ['e'])
    expect(await world.values(east, 't')).toEqual(['0:a', '1:b', '2:c', '4:d', '5:e'])
  })

  it('can be reverted at the source if the target is lost', async () => {
    const world = await start()
    const { east, west } = world
    const mirror = world.follow()
    await world.pass(5000)
    await mirror.stop()
    await world.command('switch')
    expect(await world.run(readMirrorStatuses(world.side(west).client))).toMatchObject([{ partitions: [] }])
    world.killAll(west)
    expect(await world.run(reopenTopics(world.process(west, east).sides, ALL, false))).toEqual(['t'])
    await world.send(east, 't', ['again'])
  })

  it('that was interrupted can be cancelled or repeated', async () => {
    const world = await start()
    const { east, west } = world
    const mirror = world.follow()
    await world.pass(2000)
    for (const ending of ['cancel', 'switch']) {
      const open = await begin(world, east, 'x', [['t', ending]])
      const { node } = world.begin('switch', east, west)
      await world.pass(1000)
      node.crash()
      await world.run(open.commit())
      await world.pass(ROUND_MS)
      expect(mirror.status.findings).toMatchObject([{ code: 'in-progress', severity: 'note' }])
      await world.pass(60_000)
      expect(mirror.errors()).toEqual(['unfinished t'])
      await world.command(ending)
    }
    expect(await world.values(west, 't')).toEqual(['0:cancel', '2:switch'])
  })
})

describe('A failover and a return', () => {
  async function failedOver(options, beforeLoss = async () => undefined) {
    const world = await start(options)
    const { east, west } = world
    await world.send(east, 't', ['a', 'b'], { key: 'k' })
    const mirror = world.follow()
    await beforeLoss(world)
    await world.pass(6000)
    await mirror.stop()
    await world.send(east, 't', ['tail'.padEnd(1100), 'end'], { key: 'k' })
    await commit(world, east, 'g', 4)
    await world.pass(2000)
    world.killAll(east)
    await world.command('failover')
    await world.send(west, 't', ['new'], { key: 'other' })
    await world.reviveAll(east)
    return world
  }

  it('MR7: set the old primary’s tail aside, truncate every replica, and copy only what is missing', async () => {
    const world = await failedOver({ brokers: 3 })
    const { east, west } = world
    const [forward, back] = [world.follow(), world.follow(west, east)]
    await world.pass(6000)
    expect([forward.errors(), back.errors()]).toEqual([['late-write t-0'], ['needs-return t']])
    await expect(
      world.command('return', west, east, { beforeTruncation: () => Promise.reject(new Error('no')) }),
    ).rejects.toThrow('no')
    expect(await world.values(east, 't'), 'MR7').toHaveLength(4)

    // This replica misses the whole truncation.
    const absent = east.hosts.find((host) => host !== east.leader('t'))
    await world.run(east.end(absent, 'crash'))
    await world.pass(3000)
    const { tails, resumeOffsets } = await world.command('return', west, east)
    expect([tails, resumeOffsets.get('t-0')]).toMatchObject([
      [{ commonEndOffset: 2, endOffset: 4, recordCount: 2 }],
      2,
    ])
    expect(
      (await world.values(east, tails[0].keptIn)).map((each) => each.trim()),
      'MR7',
    ).toEqual(['2:tail', '3:end'])
    expect(await world.position(east, 'g', 't'), 'MR5').toBe(2)
    await world.run(east.revive(absent))
    await world.pass(ROUND_MS)
    expect(east.partition('t').isr, 'MR3').toHaveLength(3)
    for (const host of east.hosts)
      expect(host.broker.view.partitions.lookupReplica('t', 0).log.logEndOffset, 'MR3').toBe(3)
    expect(await world.values(east, 't')).toEqual(['0:a', '1:b', '2:new'])
    expect(
      [...forward.errors(), ...back.errors()].filter(
        (each) => !each.includes('.tail-') && !each.startsWith('loop'),
      ),
    ).toEqual([])
  })

  it('MR3: let a replica that missed the truncation follow, without the leader being able to overrule it', async () => {
    const world = await failedOver({
      brokers: 3,
      topics: [{ name: 't', replicationFactor: 2, configs: { 'min.insync.replicas': '1' } }],
    })
    const { east, west } = world
    // Creating the key store takes all brokers.
    await world.run(world.side(east).client.keys().get('any'))
    await world.pass(10_000)
    const absent = east.host(east.partition('t').replicas.find((id) => id !== east.leader('t').id))
    await world.run(east.end(absent, 'close'))
    await world.command('return', west, east)
    await world.run(east.revive(absent))
    await world.pass(5000)
    expect(east.partition('t').isr, 'MR3').toHaveLength(2)
    for (const id of east.partition('t').replicas)
      expect(east.host(id).broker.view.partitions.lookupReplica('t', 0).log.logEndOffset, 'MR3').toBe(2)
  })

  it('MR3: copy a compacted partition again, because its tail has superseded values', async () => {
    const world = await failedOver({ topics: [{ name: 't', configs: COMPACTED }] })
    const { resumeOffsets } = await world.command('return', world.west, world.east)
    world.follow(world.west, world.east)
    await world.pass(3000)
    expect([resumeOffsets.get('t-0'), (await world.values(world.east, 't')).slice(-2)], 'MR3').toEqual([
      0,
      ['1:b', '2:new'],
    ])
  })

  it('MR3: copy a tiered partition again, after its tail was read back from the bucket', async () => {
    const world = await failedOver({ hasBuckets: true, topics: [{ name: 't', configs: TIERED }] })
    const { east, west } = world
    await world.pass(3000)
    expect(east.leader('t').broker.view.partitions.lookup('t', 0).log.logStartOffset).toBeGreaterThan(2)
    const { tails, resumeOffsets } = await world.command('return', west, east)
    expect([resumeOffsets.get('t-0'), (await world.values(east, tails[0].keptIn)).length], 'MR3').toEqual([
      0, 2,
    ])
    world.follow(west, east)
    await world.pass(5000)
    expect(await world.values(east, 't'), 'MR3').toEqual(['0:a', '1:b', '2:new'])
    for (const { image } of [east, west])
      expect(
        [...image.remoteLogs.values()].filter(({ directory }) => directory.startsWith('t-0')),
      ).toMatchObject([{ isTiered: true, endOffset: 3 }])
  })

  it('MR3: leave no transaction open whose marker is truncated', async () => {
    const world = await failedOver({}, async (each) => {
      const first = await begin(each, each.east, 'x', [['t', 'whole']])
      await begin(each, each.east, 'y', [['t', 'open']])
      await each.run(first.commit())
    })
    const { east, west } = world
    const { tails, resumeOffsets } = await world.command('return', west, east, { timeoutMs: 120_000 })
    world.follow(west, east)
    await world.pass(3000)
    expect([tails[0].commonEndOffset, tails[0].recordCount, resumeOffsets.get('t-0')], 'MR3').toEqual([
      3, 2, 2,
    ])
    expect(await world.values(east, 't'), 'MR3').toEqual(['0:a', '1:b', '2:whole', '3:new'])
  })

  it('MR3: leave no transaction open that began long before the truncation', async () => {
    const world = await failedOver({}, async (each) => {
      const first = await begin(each, each.east, 'x', [['t', 'whole']])
      await each.send(each.east, 't', Array(20).fill('filler'))
      await begin(each, each.east, 'y', [['t', 'open']])
      await each.run(first.commit())
    })
    const { east, west } = world
    const { tails, resumeOffsets } = await world.command('return', west, east, { timeoutMs: 120_000 })
    world.follow(west, east)
    await world.pass(3000)
    expect([tails[0].commonEndOffset, resumeOffsets.get('t-0')], 'MR3').toEqual([23, 2])
    const values = await world.values(east, 't')
    expect([values.length, values[2], values.at(-1)], 'MR3').toEqual([24, '2:whole', '23:new'])
  })

  it('MR6: refuse a return in the wrong direction, when both clusters have taken over once', async () => {
    const world = await failedOver({})
    const { east, west } = world
    await world.command('return', west, east)
    const back = world.follow(west, east)
    await world.pass(3000)
    await back.stop()
    await world.command('failover', west, east)
    await world.send(east, 't', ['newest'])
    expect(await world.refusal('return', west, east), 'MR6').toEqual(['not-switched'])
    await world.command('return', east, west)
    world.follow()
    await world.pass(3000)
    expect(await world.values(west, 't')).toEqual(['0:a', '1:b', '2:new', '3:newest'])
  })
})

describe('A consistent mirror', () => {
  it('MR5, MR7: shows only complete cuts, and fails over to the last one with whole transactions', async () => {
    const world = await start({ topics: [{ name: 't' }, { name: 'u' }] })
    const { east, west } = world
    const both = (value) => [
      ['t', value],
      ['u', value],
    ]
    // The fillers put the open transaction outside the first window that a return compares.
    const valuesOf = async (cluster, topic) =>
      (await world.values(cluster, topic)).filter((each) => !each.endsWith('filler'))
    const mirror = world.follow(east, west, { isConsistent: true })
    const early = await begin(world, east, 'early', [['t', 'open at the cut']])
    await world.run(
      (
        await begin(world, east, 'x', [
          ...Array.from({ length: 300 }, () => ['t', 'filler']),
          ...both('whole'),
        ])
      ).commit(),
    )
    await commit(world, east, 'g', 2, 'u')
    await world.pass(6000)
    expect([await valuesOf(west, 't'), await world.values(west, 'u')]).toEqual([[], ['0:whole']])

    // Records still arrive, but no further cut does.
    vi.spyOn(Cuts.prototype, 'hold').mockImplementation(() => new Promise(() => undefined))
    onTestFinished(() => vi.restoreAllMocks())
    await world.pass(3000)
    await world.run(early.sendAll([{ topic: 'u', partition: 0, value: 'open at the cut' }]))
    await world.run(early.commit())
    await commit(world, east, 'g', 4, 'u')
    await world.pass(5000)
    expect(mirror.status.partitions.map(({ lagRecords }) => lagRecords)).toEqual([0, 0])
    expect([await valuesOf(west, 't'), await world.values(west, 'u')], 'MR5').toEqual([[], ['0:whole']])
    world.killAll(east)

    const { partitions } = await world.command('failover')
    expect(partitions, 'MR5').toMatchObject([
      { keptEndOffset: 303, sourceEndOffset: 304 },
      { keptEndOffset: 2, sourceEndOffset: 4 },
    ])
    await world.run((await begin(world, west, 'x', both('new'))).commit())
    // A commit returns before its markers are written.
    await world.pass(50)
    expect([await valuesOf(west, 't'), await world.values(west, 'u')], 'MR5').toEqual([
      ['301:whole', '304:new'],
      ['0:whole', '2:new'],
    ])
    expect(await world.position(west, 'g', 'u'), 'MR5').toBe(2)

    vi.restoreAllMocks()
    await world.reviveAll(east)
    const { tails } = await world.command('return', west, east, { isConsistent: true })
    expect(await valuesOf(east, tails[0].keptIn), 'MR7').toEqual(['0:open at the cut', '301:whole'])
    world.follow(west, east, { isConsistent: true })
    await world.pass(6000)
    for (const topic of ['t', 'u'])
      expect(await world.read(east, topic)).toEqual(await world.read(west, topic))
  })
})
