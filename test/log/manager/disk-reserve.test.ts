/** The watermarks and the reserve file of a data directory, on a volume of 8 MiB. */
import { describe, expect, it } from 'vitest'
import { readBatchHeader } from '../../../src/records/batch-header.ts'
import { buildEndTransactionMarker } from '../../../src/records/control-batch.ts'
import { HOME, LogFixture } from '../fixture.ts'
import { append, makeBatch, whenDurable } from '../support.ts'

const MIB = 2 ** 20
const VOLUME_BYTES = 8 * MIB
const RESERVE_FILE = `${HOME}/.millrace_reserve`

class SmallVolume extends LogFixture {
  constructor() {
    super({}, { reserveBytes: 128 * MIB, isInternalTopic: (topic) => topic === 'internal' })
    this.node.disk.freeBytes = VOLUME_BYTES
  }

  override async open() {
    const { disk, env } = this.node
    env.files.space = () => Promise.resolve({ totalBytes: VOLUME_BYTES, usableBytes: disk.freeBytes })
    await super.open()
    this.manager.maintenance.start()
    return this
  }

  get reserveFileBytes(): number {
    return this.node.disk.contents(RESERVE_FILE)!.length
  }

  /** Appends until the leader rejects a batch. @returns The states of the disk on the way. */
  async fill(): Promise<string[]> {
    const states = new Set<string>()
    while (append(this.log, { valueBytes: 100_000 }).kind === 'appended') {
      expect(this.node.disk.freeBytes, 'free bytes at an accepted append').toBeGreaterThan(MIB - 5000)
      await this.run(whenDurable(this.log, this.log.logEndOffset))
      states.add((await this.run(this.manager.space())).state)
    }
    return [...states.add((await this.run(this.manager.space())).state)]
  }
}

describe('ST-8: the disk reserve', () => {
  it('S3: warns, then rejects records and leaves an eighth of the volume free', async () => {
    const fixture = await new SmallVolume().open()
    expect(await fixture.fill()).toEqual(['ok', 'low', 'full'])
    expect(fixture.node.disk.freeBytes).toBeGreaterThan(MIB - 5000)
    expect(fixture.log.sizeBytes).toBeGreaterThan(6 * MIB)
    expect(append(fixture.log)).toMatchObject({ error: 'KAFKA_STORAGE_ERROR' })
  })

  it('still takes the records of coordinators and transaction markers, and recognizes retries', async () => {
    const fixture = await new SmallVolume().open()
    await fixture.append(makeBatch({ producerId: 1 }))
    const internal = await fixture.create('internal', 0)
    await fixture.fill()
    expect(append(fixture.log, { producerId: 1 })).toMatchObject({ kind: 'duplicate', baseOffset: 0 })
    const fields = { producerId: 2, producerEpoch: 0, coordinatorEpoch: 0, timestampMs: 1 }
    const marker = buildEndTransactionMarker({ ...fields, verdict: 'abort' })
    expect(fixture.log.appendAsLeader(marker, readBatchHeader(marker), 0).kind).toBe('appended')
    expect(append(internal, { valueBytes: 800_000 }).kind).toBe('appended')
    await fixture.run(whenDurable(internal, 1))
  })

  it('stops a follower at half of the reserve', async () => {
    const fixture = await new SmallVolume().open()
    const rollbacks: number[] = []
    fixture.log.onRolledBack = (offset) => rollbacks.push(offset)
    while (rollbacks.length === 0) {
      const batch = makeBatch({ valueBytes: 100_000 })
      new DataView(batch.buffer).setInt32(4, fixture.log.logEndOffset)
      new DataView(batch.buffer).setInt32(12, 0)
      fixture.log.appendAsFollower(batch)
      await fixture.pass(133)
    }
    expect(fixture.node.disk.freeBytes).toBeGreaterThan(MIB / 2 - 5000)
    expect(fixture.node.disk.freeBytes).toBeLessThan(MIB)
  })

  it.each(['before', 'after'])(
    'removes the files of a log at once that was deleted %s it filled',
    async (when) => {
      const fixture = await new SmallVolume().open()
      const junk = await fixture.create('junk', 0)
      append(junk, { valueBytes: 2 * MIB })
      await fixture.run(whenDurable(junk, 1))
      if (when === 'after') await fixture.fill()
      await fixture.run(fixture.manager.remove('junk', 0))
      if (when === 'before') await fixture.fill()
      await fixture.pass(300)
      expect(append(fixture.log, { valueBytes: MIB }).kind).toBe('appended')
    },
  )

  it('S3: pays for checkpoints and restarts while another program takes every free byte, and grows back', async () => {
    const fixture = await new SmallVolume().open()
    const { disk } = fixture.node
    expect(fixture.reserveFileBytes).toBe(MIB / 2)
    await fixture.append(makeBatch({ producerId: 1 }))
    for (const how of ['power cut', 'clean stop'] as const) {
      disk.freeBytes = 0
      await fixture.restart(how)
      expect([fixture.manager.dataDirectory.wasClosedCleanly, fixture.log.logEndOffset]).toEqual([
        how === 'clean stop',
        1,
      ])
      expect(append(fixture.log)).toMatchObject({ error: 'KAFKA_STORAGE_ERROR' })
    }
    expect(fixture.reserveFileBytes).toBeLessThan(MIB / 2)
    expect(fixture.reserveFileBytes).toBeGreaterThan(MIB / 4)
    disk.freeBytes = 4 * MIB
    await fixture.pass(12_000)
    expect(fixture.reserveFileBytes).toBe(MIB / 2)
    expect(append(fixture.log).kind).toBe('appended')
  })

  it('serves many small writes that fail together with few releases', async () => {
    const fixture = await new SmallVolume().open()
    for (let partition = 0; partition < 40; partition++) append(await fixture.create('many', partition))
    await fixture.pass(100)
    fixture.node.disk.freeBytes = 0
    await fixture.run(fixture.manager.maintenance.checkpoint())
    expect(fixture.manager.logs().filter((log) => log.recoveryPoint === 1)).toHaveLength(40)
    expect(fixture.reserveFileBytes).toBeGreaterThan(MIB / 2 - 40_000)
  })

  it('leaves half of its file to metadata, however much a coordinator writes', async () => {
    const fixture = await new SmallVolume().open()
    const internal = await fixture.create('internal', 0)
    fixture.node.disk.freeBytes = 0
    for (let round = 0; round < 60; round++) {
      append(internal, { valueBytes: 20_000 })
      await fixture.pass(300)
    }
    expect(internal.durableEndOffset).toBeGreaterThan(5)
    expect(fixture.reserveFileBytes).toBe(MIB / 4)
  })

  it('repeats a partly written append of the metadata log without its remains', async () => {
    const fixture = await new SmallVolume().open()
    const files = fixture.manager.withReserve(fixture.node.env.files)
    const path = `${HOME}/__cluster_metadata-0/data`
    await fixture.run(files.makeDirectory(`${HOME}/__cluster_metadata-0`))
    const file = await fixture.run(files.open(path, 'append'))
    fixture.node.disk.freeBytes = 5
    await fixture.run(
      Promise.all(['one', 'two', 'three'].map(async (text) => file.append([Buffer.from(text)]))),
    )
    expect(Buffer.from(fixture.node.disk.contents(path)!).toString()).toBe('onetwothree')
  })
})
