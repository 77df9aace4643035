/** When logs use the journal, and what startup makes of it. `faults.slow.test.ts` injects faults at every operation. */
import { describe, expect, it } from 'vitest'
import { FRAME_BYTES_MAX } from '../../../src/log/journal/journal-format.ts'
import { SAVED_JOURNAL } from '../../../src/log/journal/journal-replay.ts'
import { readBatchHeader } from '../../../src/records/batch-header.ts'
import { faultsIn, makeBatch, whenDurable } from '../support.ts'
import { frameEnds, HOME, isJournal, JournalFixture, LOSE_ALL } from './fixture.ts'

const SEGMENT = `${HOME}/orders-0/00000000000000000000.log`
const LARGE = 70_000

async function started(...options: [config?: object, journal?: object]) {
  const fixture = new JournalFixture('journal', ...options)
  return fixture.run(fixture.start())
}

const textOf = (fixture: JournalFixture, name: string) =>
  Buffer.from(fixture.node.disk.contents(`${HOME}/${name}`)!).toString()

describe('Group commit', () => {
  it('D1: acknowledges writes of all logs without syncing their segments, and restores them after a power cut', async () => {
    const fixture = await started()
    await fixture.run(fixture.round())
    const syncs = await fixture.syncsOf(() => fixture.round(5))
    expect(syncs.filter((path) => !isJournal(path))).toEqual([])
    expect(syncs.length).toBeLessThanOrEqual(2 * 5)
    expect(fixture.models.map(({ log }) => log.pendingBytes)).toEqual([0, 0, 0])
    await fixture.checkAfterPowerCut()
    expect(fixture.manager.logs().map((log) => log.logEndOffset)).toEqual([14, 14, 14])
  })

  it.each([
    ['its size is 0', {}, { bytesMax: 0 }],
    ['few logs are active', {}, { activeLogsMin: 4 }],
  ])('is not used if %s', async (_reason, config, journal) => {
    const fixture = await started(config, journal)
    await fixture.run(fixture.round(3))
    expect(fixture.journalFiles()).toEqual([])
    expect(textOf(fixture, 'meta.properties')).toContain('version=1')
    await fixture.checkAfterPowerCut()
  })

  it('D1: restores commits of several frames, whose memory later commits reuse', async () => {
    const fixture = await started()
    await fixture.run(fixture.round())
    const { disk } = fixture.node
    // Entries arrive while a frame is being written, and more than one frame fills during a sync.
    disk.onOperation = (_number, _kind, path) => {
      disk.latency = { ...disk.latency, write: isJournal(path) ? [8, 8] : [1, 1], sync: [40, 40] }
    }
    for (let step = 0; step < 36; step++) {
      for (const partition of fixture.models.keys()) fixture.append(partition, 25_000)
      await fixture.run(fixture.sleep(3.5))
    }
    await fixture.run(fixture.settle())
    const journal = disk.contents(`${HOME}/${fixture.journalFiles()[0]}`)!
    await fixture.checkAfterPowerCut()
    const frameSizes = frameEnds(journal).map((end, index, ends) => end - (ends[index - 1] ?? 0))
    expect(frameSizes.filter((size) => size > FRAME_BYTES_MAX - 51_000).length).toBeGreaterThanOrEqual(2)
  })

  /** A log whose last write is in a commit that takes 100 ms. */
  async function duringCommit() {
    const fixture = await started()
    await fixture.run(fixture.round())
    const { disk } = fixture.node
    disk.latency = { ...disk.latency, write: [1, 1], sync: [100, 100] }
    const append = (valueBytes?: number) => {
      fixture.append(0, valueBytes)
      return fixture.run(fixture.sleep(5))
    }
    await append()
    const operations: string[] = []
    disk.onOperation = (_number, kind, path) => void (path === SEGMENT && operations.push(kind))
    return { fixture, append, operations }
  }

  it('D1: writes the batches that arrive during a commit together, in time for the next commit', async () => {
    const { fixture, append, operations } = await duringCommit()
    for (let count = 0; count < 5; count++) await append()
    await fixture.run(fixture.sleep(190))
    expect(operations).toHaveLength(1)
    expect(fixture.models[0].acknowledgedEnd).toBe(16)
    await fixture.checkAfterPowerCut()
  })

  it('S1: holds back at most 64 KiB of a log during a commit', async () => {
    const { fixture, append, operations } = await duringCommit()
    await append(20_000)
    expect(operations).toHaveLength(0)
    await append(20_000)
    expect(operations).toHaveLength(1)
    await fixture.run(fixture.settle())
    await fixture.checkAfterPowerCut()
  })

  it('D2: truncates and continues a log whose batches wait for a commit', async () => {
    const { fixture, append } = await duringCommit()
    await append()
    await append()
    await fixture.run(fixture.truncate(0, 8))
    await fixture.run(fixture.round())
    expect(fixture.models[0].acknowledgedEnd).toBe(10)
    await fixture.checkAfterPowerCut()
  })

  it.each([
    ['index', 8],
    ['timeindex', 12],
  ])('D5: rebuilds the %s if a power cut kept only its later entries', async (suffix, entryBytes) => {
    const fixture = await started()
    await fixture.run(fixture.round(8))
    await fixture.run(fixture.manager.maintenance.checkpoint())
    const file = await fixture.run(fixture.env.files.open(SEGMENT.replace(/log$/, suffix), 'append'))
    const other = await fixture.run(
      fixture.env.files.open(SEGMENT.replace(/log$/, entryBytes === 8 ? 'timeindex' : 'index'), 'append'),
    )
    await fixture.run(Promise.resolve(file.writeAt(0, new Uint8Array(entryBytes))))
    await fixture.run(
      Promise.all([file.sync(), other.sync(), fixture.env.files.syncDirectory(`${HOME}/orders-0`)]),
    )
    await fixture.checkAfterPowerCut()
    await fixture.run(fixture.manager.close())
    expect(await fixture.run(faultsIn(fixture.env, HOME))).toEqual([])
  })

  it('is not used for the first write of a segment', async () => {
    const fixture = await started({ segmentBytes: 1 })
    await fixture.run(fixture.round(3))
    expect(fixture.journalFiles()).toEqual([])
  })

  it('is not used for os durability', async () => {
    const fixture = await started({ durability: 'os', flushMessages: 1 })
    await fixture.run(fixture.round(3))
    expect(fixture.journalFiles()).toEqual([])
  })

  it('D1: a small write waits for the sync of a large write before it', async () => {
    const fixture = await started()
    await fixture.run(fixture.round())
    const { disk } = fixture.node
    disk.latency = { ...disk.latency, sync: [500, 500] }
    fixture.append(0, LARGE)
    await fixture.run(fixture.sleep(5))
    disk.latency = { ...disk.latency, sync: [1, 1] }
    fixture.append(0)
    await fixture.run(fixture.sleep(50))
    expect(fixture.models[0].acknowledgedEnd).toBe(4)
    await fixture.run(fixture.settle())
    expect(frameEnds(disk.contents(`${HOME}/${fixture.journalFiles()[0]}`)!).at(-1)).toBeLessThan(LARGE)
    await fixture.checkAfterPowerCut()
  })

  it('S1 D1: stays within its bound, and removes a file only after its logs have synced', async () => {
    const fixture = await started({}, { bytesMax: 8192 })
    const seen = new Set<string>()
    for (let round = 0; round < 30; round++) {
      for (const partition of [0, 1, 2]) fixture.append(partition, 400)
      await fixture.run(fixture.settle())
      const names = fixture.journalFiles()
      for (const name of names) seen.add(name)
      const sizes = names.map((name) => fixture.node.disk.contents(`${HOME}/${name}`)!.length)
      expect(sizes.reduce((sum, size) => sum + size, 0)).toBeLessThanOrEqual(8192 + 200)
    }
    expect(seen.size).toBeGreaterThan(3)
    await fixture.checkAfterPowerCut()
  })

  it('is empty after a checkpoint and after a clean stop, and only then lets older releases in', async () => {
    const fixture = await started()
    await fixture.run(fixture.round())
    await fixture.run(fixture.manager.maintenance.checkpoint())
    expect(fixture.journalFiles()).toEqual([])
    await fixture.run(fixture.round())
    expect(fixture.journalFiles()).toHaveLength(1)
    expect(textOf(fixture, 'meta.properties')).toContain('version=2')
    await fixture.run(fixture.manager.close())
    fixture.node.powerCut(LOSE_ALL)
    expect(fixture.journalFiles()).toEqual([])
    expect(textOf(fixture, 'meta.properties')).toContain('version=1')
    await fixture.check()
    expect(fixture.manager.dataDirectory.wasClosedCleanly).toBe(true)
  })

  it('D1 ST-8: acknowledges nothing that found no space in the journal before the segment is synced', async () => {
    const fixture = await started()
    const { disk } = fixture.node
    // The journal's first commit fails. A later one would overwrite padding, and need no space.
    let refusedCount = 0
    disk.onOperation = (_number, kind, path) => {
      if (kind !== 'append') return
      disk.freeBytes = isJournal(path) ? 0 : 2 ** 40
      if (isJournal(path)) refusedCount++
    }
    await fixture.run(fixture.round())
    expect(refusedCount).toBeGreaterThan(0)
    expect(fixture.models.map(({ acknowledgedEnd }) => acknowledgedEnd)).toEqual([4, 4, 4])
    disk.onOperation = () => undefined
    disk.freeBytes = 2 ** 40
    await fixture.checkAfterPowerCut()
  })

  it('D4 ST-7: a failed sync of the journal acknowledges nothing and takes the directory offline', async () => {
    const fixture = await started()
    await fixture.run(fixture.round())
    fixture.node.disk.fail({ kind: 'sync', path: isJournal })
    await fixture.run(fixture.round())
    expect(fixture.manager.failure?.code).toBe('LOG_DIRECTORY_FAILED')
    expect(fixture.models.map(({ acknowledgedEnd }) => acknowledgedEnd)).toEqual([4, 4, 4])
    await expect(fixture.run(fixture.manager.close())).rejects.toMatchObject({
      code: 'LOG_NOT_CLOSED_CLEANLY',
    })
    await fixture.checkAfterPowerCut()
  })
})

describe('Replay', () => {
  it('D2: does not restore truncated records', async () => {
    const fixture = await started()
    await fixture.run(fixture.round(3))
    await fixture.run(fixture.truncate(0, 4))
    await fixture.checkAfterPowerCut()
    expect(fixture.manager.get('orders', 0)!.logEndOffset).toBe(4)
  })

  it('D1: a truncation syncs the records that it keeps before it revokes their entries', async () => {
    const fixture = await started()
    const { node, simulation } = fixture
    await fixture.run(fixture.round(3))
    node.disk.onOperation = (_number, kind) => void (kind === 'truncate' && node.powerCut(LOSE_ALL))
    void fixture.truncate(0, 6)
    await simulation.runUntil(() => !node.isUp)
    node.disk.onOperation = () => undefined
    await fixture.check()
  })

  it('D2: does not restore records to a log that was reset', async () => {
    const fixture = await started()
    await fixture.run(fixture.round(3))
    const [model] = fixture.models
    await fixture.run(model.cut(0, () => model.log.truncateFullyAndStartAt(4)))
    await fixture.checkAfterPowerCut()
    expect(fixture.manager.get('orders', 0)!.logEndOffset).toBe(4)
  })

  it('D2 RP-21: does not give a recreated log the records of its predecessor', async () => {
    const fixture = await started()
    await fixture.run(fixture.round(3))
    await fixture.run(fixture.recreate(0))
    await fixture.run(fixture.round())
    await fixture.checkAfterPowerCut()
    expect(fixture.manager.get('orders', 0)!.logEndOffset).toBe(2)
  })

  it('D2 ST-8: a truncation succeeds on a full disk, by emptying the journal', async () => {
    const fixture = await started()
    await fixture.run(fixture.round(3))
    fixture.node.disk.freeBytes = 0
    await fixture.run(fixture.truncate(0, 4))
    fixture.node.disk.freeBytes = 2 ** 40
    await fixture.checkAfterPowerCut()
  })

  it('D1: is never needed for a closed segment', async () => {
    const fixture = await started({ segmentBytes: 400 })
    const missing: number[] = []
    fixture.node.disk.onOperation = (_number, kind, path) => {
      const first = fixture.node.disk.find(SEGMENT)
      const isNext = kind === 'append' && /orders-0\/\d+\.log$/.test(path) && path !== SEGMENT
      if (isNext && first?.kind === 'file') missing.push(first.live.size - first.durable.size)
    }
    await fixture.run(fixture.round(4))
    expect([...new Set(missing)]).toEqual([0])
  })

  it('TX-5: restores producer state and leader epochs, also for records below the log start offset', async () => {
    const fixture = await started()
    const { log } = fixture.models[0]
    const send = (target: typeof log, epoch: number) => {
      const batch = makeBatch({ producerId: 7, baseSequence: 0, records: 2 })
      return target.appendAsLeader(batch, readBatchHeader(batch), epoch)
    }
    send(log, 3)
    await fixture.run(whenDurable(log, 4))
    log.startEpoch(5, 4)
    await fixture.run(log.deleteRecordsBefore(4))
    await fixture.run(fixture.sleep(50))
    fixture.node.powerCut(LOSE_ALL)
    fixture.node.restart()
    const again = (await fixture.run(fixture.open())).get('orders', 0)!
    expect([again.logStartOffset, again.logEndOffset, again.latestEpoch]).toEqual([4, 4, 5])
    expect(send(again, 5)).toMatchObject({ kind: 'duplicate', baseOffset: 2 })
  })

  it('D1: leaves compacted segments as they are', async () => {
    const config = {
      segmentBytes: 300,
      isCompacted: true,
      deletesOldSegments: false,
      minCleanableDirtyRatio: 0,
    }
    const fixture = await started(config)
    await fixture.run(fixture.round(6))
    await fixture.run(fixture.sleep(100))
    expect(await fixture.run(fixture.manager.maintenance.compact())).toBeGreaterThan(0)
    await fixture.run(fixture.round())
    expect(fixture.journalFiles()).toHaveLength(1)
    await fixture.checkAfterPowerCut()
  })

  it('D1: keeps the entries of a log that cannot be read until it can', async () => {
    const fixture = await started()
    await fixture.run(fixture.round(3))
    fixture.node.powerCut(LOSE_ALL)
    const heal = fixture.node.disk.fail({ kind: 'read', path: (path) => path === SEGMENT, isSticky: true })
    fixture.node.restart()
    await fixture.run(fixture.open())
    expect([...fixture.manager.quarantined.keys()]).toEqual(['orders-0'])
    expect(fixture.journalFiles()).toEqual([])
    await fixture.run(fixture.manager.close())
    expect(textOf(fixture, 'meta.properties')).toContain('version=2')
    heal()
    await fixture.checkAfterPowerCut()
    expect(fixture.node.disk.find(`${HOME}/orders-0/${SAVED_JOURNAL}`)).toBeNull()
  })

  it('D2: a flipped bit anywhere in the journal never harms what the segments hold', async () => {
    for (let position = 0; ; position += 67) {
      const fixture = await started()
      await fixture.run(fixture.round(2))
      await fixture.run(fixture.truncate(0, 2))
      fixture.append(0, LARGE)
      await fixture.run(fixture.round())
      const path = `${HOME}/${fixture.journalFiles()[0]}`
      if (position >= frameEnds(fixture.node.disk.contents(path)!).at(-1)) break
      fixture.node.crash()
      fixture.node.disk.flipBit(path, position, position % 8)
      await fixture.check({ mayBeIncomplete: true })
    }
  })

  it('is announced by verify for each log that needs it', async () => {
    const fixture = await started()
    await fixture.run(fixture.round(3))
    fixture.node.powerCut(LOSE_ALL)
    const faults = await fixture.run(faultsIn(fixture.node.restart(), HOME))
    expect(faults).toMatchObject([
      { severity: 'unfinished', path: `${HOME}/${fixture.journalFiles()[0]}` },
      ...[0, 1, 2].map((partition) => ({
        severity: 'unfinished',
        path: `${HOME}/orders-${partition}`,
        fault: expect.stringContaining('Offsets 2 to 7 are only in the journal'),
      })),
    ])
  })
})
