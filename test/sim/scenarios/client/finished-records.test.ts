/**
 * Members with `orderByKey` hand a backlog to each other, while seeded events change the log or the group in between (G11, G14). Each
 * record has a value of its own, so that a record that replaces another at its offset is noticed. `SEED` replays one, and `SEEDS` runs that many.
 */
import { expect, it } from 'vitest'
import { Admin } from '../../../../src/client/admin/admin.ts'
import { Prng } from '../../../../src/env/sim/prng.ts'
import { text } from '../../../../src/index.ts'
import { backUp } from '../../../../src/transfer/backup/back-up.ts'
import { BackupReader } from '../../../../src/transfer/backup/backup-reader.ts'
import { restore } from '../../../../src/transfer/backup/restore.ts'
import { memoryDirectory } from '../../support/copy-world.ts'
import { NEVER } from '../../support/mirror-steps.ts'
import { MirrorWorld } from '../../support/mirror-world.ts'

const { SEED, SEEDS = '2' } = process.env
const CASES = SEED === undefined ? Array.from({ length: Number(SEEDS) }, (_, seed) => String(seed)) : [SEED]
const PARTITION = { topic: 't', partition: 0 }
const REPORTER = { note: async () => undefined, progress: () => ({ advance() {} }) }
const SETTINGS = {
  'group.consumer.min.heartbeat.interval.ms': '100',
  'group.consumer.heartbeat.interval.ms': '200',
  'group.consumer.min.session.timeout.ms': '2000',
  'group.consumer.session.timeout.ms': '2000',
}

class Play {
  /** The values in the order in which their handlers ended. */
  handled = []
  #count = 0

  static async start(seed, name) {
    const play = new Play()
    play.random = new Prng(seed, name)
    play.world = await MirrorWorld.start({ seed, settings: SETTINGS })
    play.cluster = play.world.east
    await play.create()
    await play.send()
    return play
  }

  get admin() {
    return this.world.admin(this.cluster)
  }

  create = () =>
    this.world.run(
      this.admin.createTopics([
        { name: 't', partitions: 1, replicationFactor: 2, configs: { 'min.insync.replicas': '1' } },
      ]),
    )

  /** A third of the records have a slow key, behind which the others finish. */
  async send(count = 90) {
    const records = Array.from({ length: count }, (_, index) => {
      const key = index === 0 || this.random.chance(0.3) ? 'hot' : `k${this.random.below(12)}`
      return { ...PARTITION, key, value: `v${this.#count++}` }
    })
    const producer = this.world.side(this.cluster).client.producer()
    await this.world.run(producer.sendAll(records).then(() => producer.close()))
  }

  /** Runs a member until `isOver` holds, and stops or kills it. It resolves to the values that the member handled. */
  async serve({
    isOver,
    kills = false,
    prepare = () => undefined,
    options = {},
    ordersByKey = true,
    concurrency = 8,
    isLate = false,
  } = {}) {
    const name = `member-${this.#count++}`
    const client = this.cluster.client(name)
    const { clock } = this.world.simulation.env(name)
    const own = []
    const onAssigned = () => prepare(consumer)
    const consumer = client.consumer({
      group: 'g',
      topics: ['t'],
      from: 'beginning',
      key: text,
      value: text,
      commitIntervalMs: 200,
      onAssigned,
      ...options,
    })
    const handler = async ({ key, value }) => {
      await new Promise((resolve) => clock.after(key === 'hot' ? 300 : 2, resolve))
      own.push(value)
      this.handled.push(value)
    }
    if (isLate) await this.world.run(consumer.ready())
    const running = consumer.run(handler, { orderByKey: ordersByKey, concurrency })
    await this.world.run(consumer.ready())
    if (isOver === undefined) await this.world.pass(this.random.between(250, 700))
    else await this.world.run(() => isOver(own))
    if (kills) this.world.simulation.node(name).crash()
    else await this.world.run(client.close().then(() => running))
    return own
  }

  /** Lets members take turns until the group has caught up, and checks the log's records against `handled`. */
  async finish({ repeatsMax = Infinity } = {}) {
    const [records] = await this.world.read(this.cluster, 't')
    const endOffset = records.at(-1).offset + 1
    for (let turn = 0; turn < 60 && (await this.world.position(this.cluster, 'g', 't')) !== endOffset; turn++)
      await this.serve(turn < 3 ? {} : { isOver: this.#after(5_000) })
    const missed = records.filter(({ value }) => !this.handled.includes(value))
    expect(missed, 'G11: every record is handled').toEqual([])
    const keyOf = new Map(records.map(({ key, value }) => [value, key]))
    expect(
      new Map(this.handled.filter((value) => keyOf.has(value)).map((value) => [keyOf.get(value), value])),
      'G14: each key ends with its last record',
    ).toEqual(new Map(records.map(({ key, value }) => [key, value])))
    expect(this.handled.length - new Set(this.handled).size, 'G14: repeats').toBeLessThanOrEqual(repeatsMax)
  }

  #after(ms) {
    const endMs = this.world.simulation.nowMs + ms
    return () => this.world.simulation.nowMs >= endMs
  }

  /** Forgets the records from the group's offset on, because the application has asked for them again. */
  async rewind() {
    const offset = await this.world.position(this.cluster, 'g', 't')
    const [records] = await this.world.read(this.cluster, 't')
    this.handled = records.filter((one) => one.offset < offset).map(({ value }) => value)
    return offset
  }
}

const EVENTS = {
  async 'stops and changes of leader'(play) {
    for (let round = 0; round < 3; round++) {
      await play.cluster.restart(play.cluster.leader('t'), 'close')
      await play.cluster.untilWhole()
      await play.send(20)
      await play.serve()
    }
    return { repeatsMax: 0 }
  },
  async 'a member that reads only a part of the backlog'(play) {
    await play.serve()
    await play.serve({ concurrency: 1 })
    return { repeatsMax: 0 }
  },
  async 'a crash'(play) {
    await play.serve()
    await play.serve({ kills: true })
    return { repeatsMax: 1 }
  },
  async 'a seek to the committed offset'(play) {
    await play.serve()
    const offset = await play.rewind()
    await play.serve({ prepare: (consumer) => consumer.seek(PARTITION, offset) })
  },
  async 'a seek back, and a crash before the next commit'(play) {
    await play.serve()
    const offset = await play.world.position(play.cluster, 'g', 't')
    const prepare = (consumer) => consumer.seek(PARTITION, offset)
    const options = { commitIntervalMs: 60_000 }
    await play.serve({ prepare, options, kills: true, concurrency: 2, isOver: (own) => own.length >= 4 })
  },
  async 'a monitor that removes the list of a running member'(play) {
    const client = play.cluster.client('stuck')
    const consumer = client.consumer({ group: 'g', topics: ['t'], key: text, value: text })
    const handler = ({ key, value }, { signal }) =>
      key === 'hot'
        ? new Promise((resolve) => signal.addEventListener('abort', resolve))
        : void play.handled.push(value)
    const running = consumer.run(handler, { orderByKey: true })
    await play.world.pass(12_000)
    const request = { groups: [{ groupId: 'g', topics: [{ name: 't', partitionIndexes: [0] }] }] }
    const coordinator = Admin.requestsOf(play.admin).readerOf('g')
    const { groups } = await play.world.run(
      coordinator.request('OffsetFetch', () => request, { versionMax: 9 }),
    )
    expect(groups[0].topics[0].partitions[0]).toMatchObject({ committedOffset: 0, metadata: '' })
    await play.world.run(client.close().then(() => running))
  },
  async 'a reset to the committed offset'(play) {
    await play.serve()
    await play.world.run(play.admin.alterGroupOffsets('g', [{ ...PARTITION, offset: await play.rewind() }]))
  },
  async 'a truncation'(play) {
    await play.world.loseTail(play.cluster, 't', async () => {
      await play.send()
      await play.serve()
    })
    await play.send()
    return { repeatsMax: 0 }
  },
  async 'a member that skips nothing'(play) {
    await play.serve()
    await play.serve({ ordersByKey: false, isOver: (own) => own.length >= 12 })
  },
  async 'a member that skips nothing, and starts its loop after the assignment'(play) {
    await play.serve()
    await play.serve({ ordersByKey: false, isLate: true, isOver: (own) => own.length >= 12 })
  },
  async 'a member that skips nothing, and leaves without a commit'(play) {
    await play.serve()
    await play.serve({ ordersByKey: false, options: { commit: 'manual' }, isOver: (own) => own.length >= 12 })
  },
  async 'a member that skips nothing, starts its loop late, and leaves without a commit'(play) {
    await play.serve()
    const isOver = (own) => own.length >= 12
    await play.serve({ ordersByKey: false, isLate: true, options: { commit: 'manual' }, isOver })
  },
  async 'a member that starts its loop after the assignment'(play) {
    await play.serve()
    await play.serve({ isLate: true })
    return { repeatsMax: 0 }
  },
  /** Such a member ignores the metadata, and replaces it only when it commits another offset. */
  async 'a member of 0.8.0'(play) {
    await play.serve()
    await play.serve({ ordersByKey: false, options: { commit: 'manual' }, isOver: () => true })
    const offset = await play.world.position(play.cluster, 'g', 't')
    const own = await play.serve({
      ordersByKey: false,
      options: { commit: 'manual' },
      isOver: (own) => own.length >= 12,
    })
    await play.world.run(
      play.admin.alterGroupOffsets('g', [
        { ...PARTITION, offset: offset + own.length, metadata: 'millrace.partitions=1' },
      ]),
    )
  },
  async 'a restore that renumbers offsets'(play) {
    const { world } = play
    await play.serve()
    await world.run(
      play.admin.deleteRecords([{ ...PARTITION, before: await world.position(play.cluster, 'g', 't') }]),
    )
    const directory = memoryDirectory()
    await world.run(backUp(REPORTER, world.side(play.cluster).client, directory, { groups: true }, NEVER))
    const reader = await world.run(BackupReader.open(directory))
    play.cluster = world.west
    const options = { groups: true, security: false, compression: 'none' }
    await world.run(
      restore(REPORTER, world.side(world.west).client, reader, reader.manifest.topics, options, NEVER),
    )
  },
  async 'a failover, after which other records get the lost offsets'(play) {
    await failOver(play)
  },
  async 'a failover and a return that keeps the positions of the first cluster'(play) {
    const { world } = play
    await failOver(play)
    await world.reviveAll(world.east)
    await world.command('return', world.west, world.east, { copiesPositions: false })
    const mirror = world.follow(world.west, world.east, { copiesPositions: false })
    await world.pass(5_000)
    await mirror.stop()
    await world.command('switch', world.west, world.east, { copiesPositions: false })
    play.cluster = world.east
  },
}

async function failOver(play) {
  const { world } = play
  await play.serve()
  const mirror = world.follow()
  await world.pass(8_000)
  await mirror.stop()
  await play.send()
  await play.serve()
  world.killAll(world.east)
  await world.command('failover')
  play.cluster = world.west
  await play.send()
}

it.each(Object.keys(EVENTS).flatMap((name) => CASES.map((seed) => [name, seed])))(
  'G14: only finished records are skipped after %s: SEED=%s',
  async (name, seed) => {
    const play = await Play.start(seed, name)
    await play.finish(await EVENTS[name](play))
  },
)
