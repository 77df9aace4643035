/** Small commits overwrite zeros that an earlier commit appended. `faults.slow.test.ts` injects faults at every operation. */
import { describe, expect, it } from 'vitest'
import { readJournal } from '../../../src/log/journal/journal-reader.ts'
import { readSavedWrites, SAVED_JOURNAL, saveWrites } from '../../../src/log/journal/journal-replay.ts'
import { frameEnds, HOME, JournalFixture, LOSE_ALL } from './fixture.ts'

const PADDING_BYTES = 256 * 1024

async function started(journal: object = {}, seed = 'padding') {
  const fixture = new JournalFixture(seed, {}, journal)
  return fixture.run(fixture.start())
}

const pathOf = (fixture: JournalFixture): string => `${HOME}/${fixture.journalFiles()[0]}`
const sizeOf = (fixture: JournalFixture): number => fixture.node.disk.contents(pathOf(fixture))!.length
const endsOf = (fixture: JournalFixture): number[] => frameEnds(fixture.node.disk.contents(pathOf(fixture))!)
const paddingOf = (fixture: JournalFixture): number => sizeOf(fixture) - endsOf(fixture).at(-1)!

function read(fixture: JournalFixture, names = fixture.journalFiles()) {
  return fixture.run(readJournal(fixture.env.files, HOME, names))
}

describe('A padded journal', () => {
  it('D1: takes small commits without growing, and its zeros are not a torn end', async () => {
    const fixture = await started()
    await fixture.run(fixture.round())
    const size = sizeOf(fixture)
    expect(size).toBe(endsOf(fixture)[0]! + PADDING_BYTES)
    await fixture.run(fixture.round(20))
    expect(sizeOf(fixture)).toBe(size)
    expect(await read(fixture)).toMatchObject({ tornEnds: [], damage: [] })
    await fixture.checkAfterPowerCut()
    expect(await fixture.run(fixture.manager.listSetAside())).toEqual([])
  })

  it('D1: restores frames that overwrite padding, cross its end and follow it', async () => {
    const fixture = await started()
    await fixture.run(fixture.round())
    const paddings: number[] = []
    for (const valueBytes of [50_000, 50_000, 50_000, 50_000, 20, 20]) {
      fixture.append(0, valueBytes)
      await fixture.run(fixture.settle())
      paddings.push(Math.round(paddingOf(fixture) / 50_000))
    }
    // Large commits use up the padding and add none.
    expect(paddings).toEqual([3, 1, 0, 0, 5, 5])
    await fixture.checkAfterPowerCut()
  })

  it('S1: counts its padding against the bound', async () => {
    const bytesMax = 2 ** 17
    const fixture = await started({ bytesMax })
    const { disk } = fixture.node
    let mostBytes = 0
    fixture.simulation.checks.push(() => {
      const sizes = fixture.journalFiles().map((name) => disk.contents(`${HOME}/${name}`)!.length)
      mostBytes = Math.max(
        mostBytes,
        sizes.reduce((sum, size) => sum + size, 0),
      )
    })
    // The first file is retired with padding, and waits for a segment's sync while the second fills.
    await fixture.run(fixture.round())
    const latency = disk.latency
    disk.onOperation = (_number, _kind, path) =>
      void (disk.latency = path.endsWith('.log') ? { ...latency, sync: [60_000, 60_000] } : latency)
    for (let step = 0; step < 130; step++) {
      fixture.append(0, 500)
      await fixture.run(fixture.sleep(10))
    }
    expect(mostBytes).toBeGreaterThan(0.8 * bytesMax)
    // Frame headers are not counted.
    expect(mostBytes).toBeLessThanOrEqual(bytesMax + 130 * 22)
  })

  it('D3: is corrupt after a flipped bit in the last frame of a file that another follows', async () => {
    const fixture = await started()
    await fixture.run(fixture.round(3))
    const names = [...fixture.journalFiles(), '09000000000000000'.padStart(20, '0') + '.journal']
    await fixture.run(fixture.env.files.open(`${HOME}/${names[1]}`, 'create').then((file) => file.close()))
    const [start, end] = endsOf(fixture).slice(-2) as [number, number]
    // From the version on: a larger size could pass for a frame that ends in lost sectors.
    for (let position = start + 8; position < end; position++) {
      fixture.node.disk.flipBit(pathOf(fixture), position, position % 8)
      const { damage } = await read(fixture, names)
      expect(damage, `position ${position}`).toMatchObject([{ position: start }])
      fixture.node.disk.flipBit(pathOf(fixture), position, position % 8)
    }
  })

  it.each(['prefix', 'sectors'] as const)(
    'D2: is never corrupt after a power cut that keeps %s',
    async (data) => {
      let tornCount = 0
      for (let seed = 0; seed < 30; seed++) {
        const fixture = await started({}, `padding ${seed}`)
        await fixture.run(fixture.round(1 + (seed % 3)))
        const { disk } = fixture.node
        disk.latency = { ...disk.latency, sync: [1000, 1000] }
        fixture.append(0, 100 * seed)
        await fixture.run(fixture.sleep(5))
        await fixture.checkAfterPowerCut({ data, names: 'kept' })
        const setAside = await fixture.run(fixture.manager.listSetAside())
        if (setAside.some(({ topic }) => topic === null)) tornCount++
      }
      expect(tornCount).toBeGreaterThan(0)
    },
  )
})

it('D3: the copy of a log’s entries is never padded, so zeros at its end are damage', async () => {
  const fixture = await started()
  await fixture.run(fixture.round(3))
  const writes = (await read(fixture)).logs.get('orders-0')!
  await fixture.run(saveWrites(fixture.env.files, HOME, 'orders-0', writes))
  fixture.node.powerCut(LOSE_ALL)
  const ports = { ...fixture.node.restart(), directory: `${HOME}/orders-0` }
  expect(await fixture.run(readSavedWrites(ports))).toMatchObject({ isDamaged: false })
  const path = `${ports.directory}/${SAVED_JOURNAL}`
  const [start, end] = frameEnds(fixture.node.disk.contents(path)!).slice(-2) as [number, number]
  fixture.node.disk.zero(path, start, end - start)
  expect(await fixture.run(readSavedWrites(ports))).toMatchObject({ isDamaged: true })
})
