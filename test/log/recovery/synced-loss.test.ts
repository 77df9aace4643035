/** Corruption past the recovery point and in the journal: what counts as incomplete, and what is set aside. */
import { describe, expect, it } from 'vitest'
import { dumpSegment } from '../../../src/log/inspect/dump.ts'
import { frameEnds, HOME, isJournal, JournalFixture, LOSE_ALL } from '../journal/fixture.ts'
import { faultsIn, makeBatch, readAll } from '../support.ts'

const SEGMENT = `${HOME}/orders-0/00000000000000000000.log`
const BATCH_BYTES = makeBatch({ records: 2 }).length
const NO_JOURNAL = { bytesMax: 0 }
const JOURNAL = {}

/** Three logs of `rounds + 1` acknowledged batches with two records each, after a power cut. */
async function crashed(rounds: number, journal: object = NO_JOURNAL, config: object = {}) {
  const fixture = new JournalFixture('synced loss', config, journal)
  await fixture.run(fixture.start())
  await fixture.run(fixture.round(rounds))
  fixture.node.powerCut(LOSE_ALL)
  return fixture
}

async function reopen(fixture: JournalFixture) {
  if (fixture.node.isUp) fixture.node.powerCut(LOSE_ALL)
  fixture.node.restart()
  return (await fixture.run(fixture.open())).get('orders', 0)!
}

const setAside = (fixture: JournalFixture) => fixture.run(fixture.manager.listSetAside())
const contents = (fixture: JournalFixture, path: string) => Buffer.from(fixture.node.disk.contents(path)!)
const incompleteOf = ({ manager }: JournalFixture) =>
  [0, 1, 2].map((partition) => manager.get('orders', partition)!.isIncomplete)

/** Cuts the power before each disk operation of `work` in turn. @returns The number of operations. */
async function atEachOperation(
  prepare: () => Promise<JournalFixture>,
  work: (fixture: JournalFixture) => Promise<unknown>,
  check: (fixture: JournalFixture) => Promise<void>,
): Promise<number> {
  for (let operation = 1; ; operation++) {
    const fixture = await prepare()
    const { node, simulation } = fixture
    if (!node.isUp) node.restart()
    let count = 0
    node.disk.onOperation = () => {
      if (++count === operation) node.powerCut(operation % 2 === 0 ? LOSE_ALL : { names: 'subset' })
    }
    const done: unknown[] = []
    void work(fixture).then((result) => done.push(result))
    await simulation.runUntil(() => done.length > 0 || !node.isUp)
    node.disk.onOperation = () => undefined
    await check(fixture)
    if (done.length > 0) return operation
  }
}

describe('A segment past the recovery point', () => {
  it('D3: is incomplete after a flipped bit anywhere in a batch that valid ones follow', async () => {
    for (let byte = 0; byte < BATCH_BYTES; byte++) {
      const fixture = await crashed(6)
      fixture.node.disk.flipBit(SEGMENT, 4 * BATCH_BYTES + byte, byte % 8)
      const tail = contents(fixture, SEGMENT).subarray(4 * BATCH_BYTES)
      const log = await reopen(fixture)
      expect([log.logEndOffset, incompleteOf(fixture)], `byte ${byte}`).toEqual([8, [true, false, false]])
      const [kept] = await setAside(fixture)
      expect(kept).toMatchObject({ topic: 'orders', partition: 0, startOffset: 8, endOffset: 14 })
      expect(kept).toMatchObject({ cause: 'corrupt', bytes: tail.length, isRestored: false })
      expect(contents(fixture, kept!.path)).toEqual(tail)
    }
  })

  it('is incomplete if the valid batches are in later segments', async () => {
    const fixture = await crashed(3, NO_JOURNAL, { segmentBytes: 1 })
    fixture.node.disk.flipBit(SEGMENT, 70, 0)
    expect(await reopen(fixture)).toMatchObject({ logEndOffset: 0, isIncomplete: true })
    expect(await setAside(fixture)).toMatchObject([{ endOffset: 8, bytes: 4 * BATCH_BYTES }])
  })

  it.each([
    ['ends within a batch', (fixture: JournalFixture) => fixture.node.disk.cutOff(SEGMENT, 600)],
    ['lacks a sector', (fixture: JournalFixture) => fixture.node.disk.zero(SEGMENT, 512, 512)],
  ])('is torn, not incomplete, if it %s; the bytes are kept all the same', async (_how, damage) => {
    const fixture = await crashed(12)
    damage(fixture)
    expect((await reopen(fixture)).isIncomplete).toBe(false)
    expect(await setAside(fixture)).toMatchObject([{ cause: 'torn' }])
  })

  it('is damaged for verify if it is corrupt, and unfinished if it is torn', async () => {
    const fixture = await crashed(12)
    const env = fixture.node.restart()
    fixture.node.disk.zero(SEGMENT, 512, 512)
    expect(await fixture.run(faultsIn(env, HOME))).toContainEqual(
      expect.objectContaining({ path: SEGMENT, severity: 'unfinished' }),
    )
    fixture.node.disk.flipBit(SEGMENT, 70, 0)
    expect(await fixture.run(faultsIn(env, HOME))).toContainEqual(
      expect.objectContaining({ path: SEGMENT, severity: 'damage' }),
    )
  })

  it('is torn if an unfinished batch holds a valid one as a value', async () => {
    const fixture = await crashed(0)
    const inner = makeBatch()
    inner[7] = 9
    const outer = makeBatch({ valueBytes: 500 })
    outer[7] = 2
    outer.set(inner, 100)
    const file = await fixture.run(fixture.node.restart().files.open(SEGMENT, 'append'))
    await fixture.run(Promise.resolve(file.append([outer.subarray(0, 300)])))
    await fixture.run(file.sync())
    expect(await reopen(fixture)).toMatchObject({ logEndOffset: 2, isIncomplete: false })
  })

  it('D2: is never incomplete after a power cut alone', async () => {
    for (let seed = 0; seed < 150; seed++) {
      const fixture = new JournalFixture(
        `torn ${seed}`,
        { segmentBytes: 4000 },
        seed % 2 ? JOURNAL : NO_JOURNAL,
      )
      await fixture.run(fixture.start())
      const { disk } = fixture.node
      disk.latency = { ...disk.latency, sync: [1000, 1000] }
      for (let step = 0; step < 40; step++) {
        fixture.append(step % 3, (seed * 31 + step * 97) % 400)
        if (step > 20) await fixture.run(fixture.sleep(1))
      }
      await fixture.checkAfterPowerCut({ data: 'sectors', names: 'kept' })
    }
  })

  it('D1 D3: stays incomplete across restarts until it is marked complete', async () => {
    const fixture = await crashed(6)
    fixture.node.disk.flipBit(SEGMENT, 2 * BATCH_BYTES + 70, 0)
    await reopen(fixture)
    await fixture.run(fixture.manager.close())
    const log = await reopen(fixture)
    expect([fixture.manager.dataDirectory.wasClosedCleanly, log.isIncomplete]).toEqual([true, true])
    log.appendAsFollower(Buffer.concat(fixture.models[0].batches.slice(2).map(({ bytes }) => bytes)))
    fixture.node.disk.latency = { ...fixture.node.disk.latency, sync: [50, 50] }
    let durableAtRemoval: number | undefined
    fixture.node.disk.onOperation = (_number, _kind, path) => {
      if (path.endsWith('.millrace_incomplete')) durableAtRemoval ??= log.durableEndOffset
    }
    await fixture.run(log.markComplete())
    expect([log.isIncomplete, durableAtRemoval]).toEqual([false, 14])
    expect(await reopen(fixture)).toMatchObject({ logEndOffset: 14, isIncomplete: false })
    expect(await setAside(fixture)).toMatchObject([{ isRestored: true }])
  })

  it('ST-12: keeps the marker and the bytes, wherever a power cut interrupts recovery', async () => {
    const prepare = async () => {
      const fixture = await crashed(4, NO_JOURNAL, { segmentBytes: 300 })
      fixture.node.disk.flipBit(SEGMENT, 70, 0)
      return fixture
    }
    const count = await atEachOperation(
      prepare,
      (fixture) => fixture.open(),
      async (fixture) => {
        expect((await reopen(fixture)).isIncomplete).toBe(true)
        expect((await setAside(fixture))[0]).toMatchObject({ cause: 'corrupt', bytes: 5 * BATCH_BYTES })
      },
    )
    expect(count).toBeGreaterThan(40)
  })

  it('D3: is quarantined unchanged if there is no space for the copy, until it is salvaged', async () => {
    const fixture = await crashed(6)
    fixture.node.disk.flipBit(SEGMENT, BATCH_BYTES + 70, 0)
    const before = contents(fixture, SEGMENT)
    fixture.node.disk.freeBytes = 1000
    await reopen(fixture)
    expect([...fixture.manager.quarantined.keys()]).toEqual(['orders-0'])
    expect(contents(fixture, SEGMENT)).toEqual(before)
    expect(await fixture.run(fixture.manager.salvage('orders', 0))).toBe(true)
    expect(await reopen(fixture)).toMatchObject({ logEndOffset: 2, isIncomplete: true })
  })

  it('can be dumped after it was set aside, past the corrupt batch', async () => {
    const fixture = await crashed(3)
    fixture.node.disk.flipBit(SEGMENT, BATCH_BYTES + 70, 0)
    await reopen(fixture)
    const [kept] = await setAside(fixture)
    const items: unknown[] = []
    const dump = async () => {
      for await (const item of dumpSegment(fixture.env.files, kept!.path))
        items.push(item.kind === 'batch' ? item.header.baseOffset : item.kind)
    }
    await fixture.run(dump())
    expect(items).toEqual(['fault', 4, 6])
  })
})

it('A log that is corrupt below its recovery point is quarantined, and can be salvaged', async () => {
  const fixture = await crashed(6)
  await reopen(fixture)
  await fixture.run(fixture.manager.maintenance.checkpoint())
  fixture.node.powerCut(LOSE_ALL)
  fixture.node.disk.cutOff(SEGMENT, 3 * BATCH_BYTES + 10)
  expect(await reopen(fixture)).toBeUndefined()
  expect(await fixture.run(fixture.manager.salvage('orders', 0))).toBe(true)
  expect(await reopen(fixture)).toMatchObject({ logEndOffset: 6, isIncomplete: true })
})

describe('A damaged journal', () => {
  const journalOf = (fixture: JournalFixture) => `${HOME}/${fixture.journalFiles()[0]}`
  const framesEndOf = (fixture: JournalFixture) => frameEnds(contents(fixture, journalOf(fixture))).at(-1)!

  it('D1: is kept after a flipped bit, and its logs are incomplete', async () => {
    for (let position = 600; position < 1200; position += 13) {
      const fixture = await crashed(8, JOURNAL)
      fixture.node.disk.flipBit(journalOf(fixture), position, position % 8)
      const before = contents(fixture, journalOf(fixture))
      await reopen(fixture)
      expect(incompleteOf(fixture), `position ${position}`).toEqual([true, true, true])
      const kept = await setAside(fixture)
      expect(kept).toMatchObject([{ topic: null, cause: 'corrupt' }])
      expect(contents(fixture, kept[0]!.path)).toEqual(before)
      expect(fixture.journalFiles()).toEqual([])
    }
  })

  it('D1: is recognized by a sync proof where a zeroed sector would pass for a torn write', async () => {
    const fixture = await crashed(8, JOURNAL)
    fixture.node.disk.zero(journalOf(fixture), 512, 512)
    await reopen(fixture)
    expect(incompleteOf(fixture)).toEqual([true, true, true])
  })

  it('leaves a log complete that holds everything up to an entry after the damage', async () => {
    const fixture = new JournalFixture('page cache', {}, JOURNAL)
    await fixture.run(fixture.start())
    await fixture.run(fixture.round(3))
    const length = framesEndOf(fixture)
    fixture.append(0)
    await fixture.run(fixture.settle())
    fixture.node.crash()
    fixture.node.disk.flipBit(journalOf(fixture), length - 10, 0)
    fixture.node.restart()
    await fixture.run(fixture.open())
    expect(incompleteOf(fixture)).toEqual([false, true, true])
  })

  it('D2: does not join entries across damage, which may have revoked the earlier ones', async () => {
    const fixture = new JournalFixture('lost revocation', {}, JOURNAL)
    await fixture.run(fixture.start())
    await fixture.run(fixture.round(2))
    const start = framesEndOf(fixture)
    await fixture.run(fixture.truncate(0, 2))
    await fixture.run(fixture.round(2))
    const end = framesEndOf(fixture)
    await fixture.run(fixture.round())
    fixture.node.powerCut(LOSE_ALL)
    fixture.node.disk.zero(journalOf(fixture), start, end - start)
    expect(await reopen(fixture)).toMatchObject({ logEndOffset: 6, isIncomplete: true })
  })

  it('D2: is not damaged by a lost sector in a commit of several frames', async () => {
    const fixture = new JournalFixture('two frames', {}, JOURNAL)
    await fixture.run(fixture.start())
    const { disk } = fixture.node
    disk.latency = { ...disk.latency, sync: [500, 500] }
    // These queue up behind the first commit, and the second takes them all.
    for (let step = 0; step < 16; step++) {
      fixture.append(step % 3, 50_000)
      await fixture.run(fixture.sleep(10))
    }
    await fixture.run(fixture.settle())
    fixture.node.powerCut(LOSE_ALL)
    expect(contents(fixture, journalOf(fixture)).length).toBeGreaterThan(1.5e6)
    disk.zero(journalOf(fixture), 512_000, 512)
    await reopen(fixture)
    expect(incompleteOf(fixture)).toEqual([false, false, false])
  })

  it('keeps its torn end, which makes no log incomplete', async () => {
    const fixture = await crashed(3, JOURNAL)
    fixture.node.disk.cutOff(journalOf(fixture), framesEndOf(fixture) - 5)
    await reopen(fixture)
    expect(incompleteOf(fixture)).toEqual([false, false, false])
    expect(await setAside(fixture)).toMatchObject([{ topic: null, cause: 'torn' }])
  })

  it('D1: that cannot be read is kept, and the directory opens with incomplete logs', async () => {
    for (let after = 0; after < 6; after++) {
      const fixture = await crashed(3, JOURNAL)
      fixture.node.disk.fail({ kind: 'read', path: isJournal, after, isSticky: true })
      await reopen(fixture)
      expect(await setAside(fixture)).toMatchObject([{ topic: null, cause: 'corrupt' }])
      await reopen(fixture)
      expect(incompleteOf(fixture)).toEqual([true, true, true])
    }
  })

  it.each(['open', 'read'] as const)(
    'ST-10: is read again after two errors of %s, and loses nothing',
    async (kind) => {
      const fixture = await crashed(3, JOURNAL)
      for (let count = 0; count < 2; count++) fixture.node.disk.fail({ kind, path: isJournal })
      await reopen(fixture)
      expect(fixture.node.disk.isFailing).toBe(false)
      expect(await setAside(fixture)).toEqual([])
      expect(incompleteOf(fixture)).toEqual([false, false, false])
    },
  )

  it('D1: makes a log incomplete that opens only later', async () => {
    const fixture = await crashed(8, JOURNAL)
    fixture.node.disk.flipBit(journalOf(fixture), 700, 0)
    const heal = fixture.node.disk.fail({ kind: 'read', path: (path) => path === SEGMENT, isSticky: true })
    expect(await reopen(fixture)).toBeUndefined()
    heal()
    expect((await reopen(fixture)).isIncomplete).toBe(true)
  })

  it('ST-12: leaves its logs incomplete, wherever a power cut interrupts recovery', async () => {
    const prepare = async () => {
      const fixture = await crashed(4, JOURNAL)
      fixture.node.disk.flipBit(journalOf(fixture), 700, 0)
      return fixture
    }
    await atEachOperation(
      prepare,
      (fixture) => fixture.open(),
      async (fixture) => {
        await reopen(fixture)
        expect(incompleteOf(fixture)).toEqual([true, true, true])
        expect(await setAside(fixture)).toContainEqual(expect.objectContaining({ topic: null }))
      },
    )
  })
})

describe('A truncation that preserves', () => {
  const prepare = async () => {
    const fixture = await crashed(4, NO_JOURNAL, { segmentBytes: 300 })
    await reopen(fixture)
    return fixture
  }
  const logOf = (fixture: JournalFixture) => fixture.manager.get('orders', 0)!

  it.each([
    ['truncateTo', 3, 2],
    ['truncateFullyAndStartAt', 50, 0],
  ] as const)(
    'D1: %s leaves the records in the log or set aside, after a power cut at any step',
    async (method, offset, startOffset) => {
      await atEachOperation(
        prepare,
        (fixture) => logOf(fixture)[method](offset, { preserve: true }),
        async (fixture) => {
          const all = Buffer.concat(fixture.models[0].batches.map(({ bytes }) => bytes))
          if (all.equals(await fixture.run(readAll(await reopen(fixture))))) return
          const [kept] = await setAside(fixture)
          expect(kept).toMatchObject({ cause: 'truncated', startOffset, endOffset: 10, leaderEpoch: 0 })
          expect(contents(fixture, kept!.path)).toEqual(all.subarray((startOffset / 2) * BATCH_BYTES))
        },
      )
    },
  )

  it.each([
    ['truncateTo', 2],
    ['truncateFullyAndStartAt', 0],
  ] as const)(
    'D1: %s renames whole segments when a copy does not fit, at any power cut',
    async (method, offset) => {
      await atEachOperation(
        async () => {
          const fixture = await prepare()
          fixture.env.files.space = () =>
            Promise.resolve({ totalBytes: 2 ** 30, usableBytes: 2 * BATCH_BYTES })
          return fixture
        },
        (fixture) => logOf(fixture)[method](offset, { preserve: true }),
        async (fixture) => {
          const held = [await fixture.run(readAll(await reopen(fixture)))]
          for (const { path } of await setAside(fixture)) held.push(contents(fixture, path))
          for (const { bytes } of fixture.models[0].batches)
            expect(Buffer.concat(held).includes(bytes)).toBe(true)
        },
      )
    },
  )

  it('D1: is refused while the end of the segment that it cuts does not fit', async () => {
    const fixture = await prepare()
    const truncate = () => fixture.run(logOf(fixture).truncateTo(2, { preserve: true }))
    fixture.node.disk.freeBytes = BATCH_BYTES
    await expect(truncate()).rejects.toMatchObject({ code: 'LOG_NO_SPACE' })
    expect(logOf(fixture)).toMatchObject({ logEndOffset: 10, failure: null })
    fixture.node.disk.freeBytes = 2 ** 20
    await truncate()
    expect(await setAside(fixture)).toMatchObject([{ startOffset: 2, endOffset: 10 }])
  })

  it('is off by default, and its files go with the log', async () => {
    const fixture = await prepare()
    await fixture.run(logOf(fixture).truncateTo(8))
    expect(await setAside(fixture)).toEqual([])
    await fixture.run(logOf(fixture).truncateTo(2, { preserve: true }))
    await fixture.run(fixture.manager.remove('orders', 0))
    expect(await setAside(fixture)).toEqual([])
  })
})
