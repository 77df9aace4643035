/** A fault at each disk operation while logs are created together, change epochs and defer their snapshots. A power cut follows later. */
import { expect, it } from 'vitest'
import { FileError } from '../../../src/env/index.ts'
import { LogError } from '../../../src/log/log-error.ts'
import { LogFixture } from '../fixture.ts'
import { append, TOPIC_ID, whenDurable } from '../support.ts'

const FAULTS = {
  'a power cut': (node) => node.powerCut(),
  'a power cut that loses all unsynced changes': (node) => node.powerCut({ data: 'lost', names: 'lost' }),
  'a crash': (node) => node.crash(),
  'a failed operation': (node, kind) => node.disk.fail({ kind }),
  'a full disk': (node) => (node.disk.freeBytes = 0),
}

/** Writes one batch in each epoch, beginning with the log's latest, and records what is acknowledged. */
async function write({ manager, config }, partition, acknowledged, count) {
  const log = manager.get('many', partition) ?? (await manager.create('many', partition, TOPIC_ID, config))
  const first = Math.max(0, log.latestEpoch)
  for (let epoch = first; epoch < first + count; epoch++) {
    const baseSequence = log.logEndOffset
    log.startEpoch(epoch, baseSequence)
    append(log, { producerId: 7, baseSequence }, epoch)
    await whenDurable(log, baseSequence + 1)
    acknowledged[partition] = baseSequence + 1
    if (epoch !== first + 1) continue
    await log.advanceRecoveryPoint()
    await manager.maintenance.checkpoint([])
  }
}

function check({ manager }, acknowledged, where) {
  expect([...manager.quarantined.values()], where).toEqual([])
  for (const [partition, endOffset] of acknowledged.entries()) {
    if (endOffset === 0) continue
    const log = manager.get('many', partition)
    expect(log.logEndOffset, where).toBeGreaterThanOrEqual(endOffset)
    const retry = append(log, { producerId: 7, baseSequence: endOffset - 1 }, log.latestEpoch)
    expect(retry, where).toMatchObject({ kind: 'duplicate', baseOffset: endOffset - 1 })
  }
}

it.each(Object.keys(FAULTS))(
  'D1 P2: keeps acknowledged batches and their producer after %s',
  async (name) => {
    let step = 1
    for (; ; step++) {
      const fixture = await new LogFixture().open()
      const { node, simulation } = fixture
      const acknowledged = [0, 0]
      const writeAll = (count) => acknowledged.map((_, index) => write(fixture, index, acknowledged, count))
      let remaining = step
      node.disk.evictionChance = 0
      node.disk.onOperation = (_, kind) => void (--remaining === 0 && FAULTS[name](node, kind))
      const errors = []
      for (const writing of writeAll(3)) writing.catch((error) => errors.push(error))
      await fixture.run(new Promise((resolve) => simulation.schedule(3000, 'the writes have ended', resolve)))
      expect(errors.filter((error) => !(error instanceof LogError || error instanceof FileError))).toEqual([])
      if (remaining > 0) break
      if (node.isUp) node.crash()
      node.disk.freeBytes = 2 ** 40
      node.restart()
      await fixture.open()
      check(fixture, acknowledged, `after operation ${step}`)
      await fixture.run(Promise.all(writeAll(1)))
      await fixture.restart('power cut')
      check(fixture, acknowledged, `after operation ${step} and a power cut`)
    }
    expect(step).toBeGreaterThan(40)
  },
)
