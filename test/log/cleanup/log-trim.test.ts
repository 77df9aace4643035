/** A trim into the last segment, of the default size (docs/development/faults.md TX-5, ST-8). */
import { describe, expect, it } from 'vitest'
import { FileError } from '../../../src/env/index.ts'
import { readBatchHeader } from '../../../src/records/batch-header.ts'
import { HOME } from '../fixture.ts'
import { append, faultsIn, makeBatch } from '../support.ts'
import { batchOf, TransactionFixture } from '../transactions/fixture.ts'

const END = 4
/** The interval of the attempts at an unfinished trim, and time for one. */
const RETRY_MS = 11_000

/** Producer 1 has committed, and producer 2 has an open transaction. */
async function start(config = {}) {
  const fixture = await new TransactionFixture(config).open()
  await fixture.write('1:a=x 1:commit 2:b=y c=z')
  return fixture
}

function segmentFiles({ node }: TransactionFixture): number[] {
  const names = [...node.disk.find(`${HOME}/orders-0`).live.keys()]
  return names.filter((name) => name.endsWith('.log')).map((name) => Number.parseInt(name, 10))
}

/** Fails the opening of the chosen files for writing. @returns What ends that. */
function denySpace({ node }: TransactionFixture, isDenied: (path: string) => boolean): () => void {
  const { files } = node.env
  const open = files.open.bind(files)
  files.open = (path, mode) =>
    mode !== 'read' && isDenied(path)
      ? Promise.reject(new FileError('FILE_NO_SPACE', `Cannot open ${path}: disk full`, path))
      : open(path, mode)
  return () => (files.open = open)
}

async function retryTrims(fixture: TransactionFixture) {
  fixture.manager.maintenance.start()
  await fixture.pass(RETRY_MS)
}

async function expectTrimmed(fixture: TransactionFixture) {
  const { log } = fixture
  expect([log.logStartOffset, log.logEndOffset, log.isIncomplete]).toEqual([END, END, false])
  expect(segmentFiles(fixture)).toEqual([END])
  const retry = batchOf('2:b=y', () => 0)
  expect(log.appendAsLeader(retry, readBatchHeader(retry), 0)).toMatchObject({
    kind: 'duplicate',
    baseOffset: 2,
  })
  expect(log.producers().find(1)?.lastSequence).toBe(0)
  await fixture.write('2:d=w e=v')
  expect(await fixture.read()).toBe('')
  await fixture.write('2:abort')
  expect(await fixture.read()).toBe('e=v')
}

describe('A trim to the end', () => {
  it('TX-5: frees the segment, and keeps the producers and an open transaction', async () => {
    const fixture = await start()
    await fixture.run(fixture.log.deleteRecordsBefore(END))
    expect(segmentFiles(fixture)).toEqual([END])
    await fixture.restart()
    await expectTrimmed(fixture)
    await fixture.run(fixture.manager.close())
    expect(await fixture.run(faultsIn(fixture.node.env, HOME))).toEqual([])
  })

  it('lets a client go on before a small segment is freed, once the start offset is saved', async () => {
    const fixture = await start()
    const whenResolved = fixture.log.trim.deleteForClient(END).then(() => segmentFiles(fixture))
    expect(await fixture.run(whenResolved)).toContain(0)
    await fixture.restart('power cut')
    await retryTrims(fixture)
    await expectTrimmed(fixture)
  })

  it.each(['crash', 'lost', 'subset'])('TX-5: survives a stop at each disk operation: %s', async (how) => {
    let stopCount = 0
    for (let isDone = false; !isDone; stopCount++) {
      const fixture = await start()
      const { node } = fixture
      let count = 0
      node.disk.onOperation = () => {
        if (count++ !== stopCount) return
        if (how === 'crash') node.crash()
        else node.powerCut({ data: 'lost', names: how })
      }
      void fixture.log.deleteRecordsBefore(END).then(() => (isDone = true))
      await fixture.simulation.runUntil(() => isDone || !node.isUp)
      node.disk.onOperation = () => undefined
      if (isDone) node.crash()
      node.restart()
      await fixture.open()
      // A trim whose start offset was not saved has not been acknowledged, and is repeated.
      if (fixture.log.logStartOffset === 0) {
        expect([isDone, await fixture.read()]).toEqual([false, 'a=x'])
        await fixture.run(fixture.log.deleteRecordsBefore(END))
      }
      await retryTrims(fixture)
      await expectTrimmed(fixture)
    }
    expect(stopCount).toBeGreaterThan(15)
  })

  it('TX-5: retention of the last segment survives a power cut at each disk operation', async () => {
    for (let stopCount = 0, isDone = false; !isDone; stopCount++) {
      const fixture = await start({ retentionMs: 1 })
      const { node } = fixture
      await fixture.pass(100)
      let count = 0
      node.disk.onOperation = () => count++ === stopCount && node.powerCut({ data: 'lost', names: 'subset' })
      void fixture.manager.maintenance.applyRetention().then(() => (isDone = true))
      await fixture.simulation.runUntil(() => isDone || !node.isUp)
      node.disk.onOperation = () => undefined
      if (isDone) node.crash()
      node.restart()
      await fixture.open()
      await fixture.run(fixture.manager.maintenance.applyRetention())
      await expectTrimmed(fixture)
    }
  })

  it('ST-8: finishes after any one step has found the disk full', async () => {
    let failedCount = 0
    for (let count = Infinity; failedCount < count; failedCount++) {
      const fixture = await start()
      count = 0
      const lift = denySpace(fixture, () => count++ === failedCount)
      await fixture.run(
        fixture.log.deleteRecordsBefore(END).catch(({ code }) => expect(code).toBe('FILE_NO_SPACE')),
      )
      lift()
      await retryTrims(fixture)
      expect(segmentFiles(fixture)).toEqual([END])
      await fixture.restart('power cut')
      await expectTrimmed(fixture)
    }
    expect(failedCount).toBeGreaterThan(3)
  })

  it('TX-5: keeps the segment until there is space for the producer state', async () => {
    const fixture = await start()
    const lift = denySpace(fixture, (path) => path.includes('.snapshot'))
    await fixture.run(fixture.log.deleteRecordsBefore(END))
    expect(segmentFiles(fixture)).toEqual([0, END])
    lift()
    await retryTrims(fixture)
    await fixture.restart('power cut')
    await expectTrimmed(fixture)
  })

  it('ST-8: frees a disk that has no space for the log start offset', async () => {
    const fixture = await start()
    await fixture.append(makeBatch({ valueBytes: 10_000 }))
    await fixture.run(fixture.manager.maintenance.checkpoint())
    fixture.node.disk.freeBytes = 0
    await fixture.run(fixture.log.deleteRecordsBefore(END + 1))
    expect(segmentFiles(fixture)).toEqual([END + 1])
    await fixture.restart('power cut')
    expect(fixture.log.logStartOffset).toBe(END + 1)
  })

  it('frees the segment although a record arrives at once', async () => {
    const fixture = await start()
    const trimming = fixture.log.deleteRecordsBefore(END)
    fixture.enqueue('2:commit d=w')
    await fixture.run(trimming)
    expect(segmentFiles(fixture)).toEqual([END])
    await fixture.append()
    await fixture.restart('power cut')
    expect(await fixture.read()).toBe('d=w')
  })

  it('frees a segment that a truncation has opened since the start', async () => {
    const fixture = await start()
    await fixture.write('d=w')
    await fixture.restart()
    await fixture.run(fixture.log.truncateTo(END))
    await fixture.run(fixture.log.deleteRecordsBefore(END))
    await expectTrimmed(fixture)
  })

  it('frees the segment of a replica that learns of the trim after the topic is only compacted again', async () => {
    const fixture = await start({ deletesOldSegments: false, isCompacted: true })
    await fixture.run(fixture.log.deleteRecordsBefore(END))
    await expectTrimmed(fixture)
  })

  it('rolls no log that only snapshots may shorten, such as the metadata log', async () => {
    const fixture = await start({ deletesOldSegments: false })
    await fixture.run(fixture.log.deleteRecordsBefore(END))
    await fixture.write('d=w')
    expect(segmentFiles(fixture)).toEqual([0])
  })
})

describe('A trim of part of the last segment', () => {
  it('ends a large segment at the next append, and deletes nothing', async () => {
    const fixture = await start()
    await fixture.append(makeBatch({ valueBytes: 2 ** 20 }))
    await fixture.run(fixture.log.deleteRecordsBefore(END))
    await fixture.write('d=w e=v')
    await retryTrims(fixture)
    expect(segmentFiles(fixture)).toEqual([0, END + 1])
    expect(fixture.log.trim.effectOf(END)).toMatchObject({ freedBytes: 0, keptEndOffset: END + 1 })
  })

  it('creates no segment for each of many small trims', async () => {
    const fixture = await start()
    for (let offset = 1; offset < 20; offset++) {
      append(fixture.log)
      await fixture.append()
      await fixture.run(fixture.log.deleteRecordsBefore(offset))
    }
    expect(segmentFiles(fixture)).toEqual([0])
  })
})

describe('Trims of many small partitions to their end', () => {
  async function trimAll({ isFull = false, valueBytes = 10 } = {}) {
    const fixture = await start()
    const logs = []
    for (let partition = 0; partition < 20; partition++) {
      await fixture.create('many', partition)
      logs.push(fixture.manager.get('many', partition))
      logs.at(-1).startEpoch(0, 0)
      append(logs.at(-1), { valueBytes })
    }
    await fixture.pass(1000)
    await fixture.run(fixture.manager.maintenance.checkpoint())
    if (isFull) fixture.node.disk.freeBytes = 0
    await fixture.run(Promise.allSettled(logs.map((log) => log.deleteRecordsBefore(log.logEndOffset))))
    expect(logs.filter((log) => log.logStartOffset < log.logEndOffset)).toEqual([])
    return { fixture, keptCount: () => logs.filter((log) => log.firstSegment.sizeBytes > 0).length }
  }

  it('roll only some at once, and the others later', async () => {
    const { fixture, keptCount } = await trimAll()
    expect(keptCount()).toBe(4)
    await retryTrims(fixture)
    await fixture.pass(5 * RETRY_MS)
    expect(keptCount()).toBe(0)
  })

  it('ST-8: free all at once on a full disk', async () => {
    const { keptCount } = await trimAll({ isFull: true, valueBytes: 10_000 })
    expect(keptCount()).toBe(0)
  })
})
