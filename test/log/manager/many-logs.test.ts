/** The syncs that each of many logs costs, and the crashes that the saved ones must not have protected against. */
import { describe, expect, it } from 'vitest'
import { shareSync } from '../../../src/log/fs/shared-sync.ts'
import { HOME, LogFixture } from '../fixture.ts'
import { append, TOPIC_ID, whenDurable } from '../support.ts'

const COUNT = 64
const ROUND_MS = 5000

/** Collects the paths of the files and directories that are synced from now on. */
function watchSyncs({ node }: LogFixture) {
  const paths: string[] = []
  node.disk.onOperation = (_, kind, path) => void (/sync/i.test(kind) && paths.push(path))
  return paths
}

function createMany({ manager, config }: LogFixture, batches = 1, valueBytes = 20) {
  const create = async (_: unknown, partition: number) => {
    const log = await manager.create('many', partition, TOPIC_ID, config)
    for (let baseSequence = 0; baseSequence < batches; baseSequence++)
      append(log, { producerId: 7, baseSequence, valueBytes })
    await whenDurable(log, batches)
    return log
  }
  return Promise.all(Array.from({ length: COUNT }, create))
}

describe('creation', () => {
  it('D1: takes five syncs a log up to its first record, and shares those of the data directory', async () => {
    const fixture = await new LogFixture().open()
    const syncs = watchSyncs(fixture)
    await fixture.run(createMany(fixture))
    expect(syncs.filter((path) => path !== HOME)).toHaveLength(5 * COUNT)
    expect(syncs.filter((path) => path === HOME).length).toBeLessThan(COUNT / 4)
    await fixture.restart('power cut')
    expect(fixture.manager.logs().filter((log) => log.logEndOffset === 1)).toHaveLength(COUNT)
  })

  it('does not count a sync that began before the call, or one that follows a failure', async () => {
    const ends: ((error?: Error) => void)[] = []
    const sync = shareSync(
      () => new Promise((resolve, reject) => ends.push((error) => (error ? reject(error) : resolve()))),
    )
    const turn = () => new Promise((resolve) => setImmediate(resolve))
    const calls = [sync(), sync()]
    await turn()
    calls.push(sync())
    ends[0]!()
    await turn()
    calls.push(sync())
    ends[1]!(new Error('I/O error'))
    const outcomes = (await Promise.allSettled(calls)).map(({ status }) => status)
    expect(outcomes).toEqual(['fulfilled', 'fulfilled', 'rejected', 'rejected'])
  })
})

describe('periodic checkpoints of many logs', () => {
  async function checkpointed(valueBytes: number) {
    const fixture = await new LogFixture({}, { checkpointMs: ROUND_MS, retentionCheckMs: 1e9 }).open()
    const logs = await fixture.run(createMany(fixture, 4, valueBytes))
    const syncs = watchSyncs(fixture)
    fixture.manager.maintenance.start()
    await fixture.pass(3.9 * ROUND_MS)
    const done = logs.filter((log) => log.recoveryPoint === 4)
    expect(done).toHaveLength(48)
    const countSnapshots = () => syncs.filter((path) => path.includes('.snapshot')).length
    return { fixture, countSnapshots, deferred: done.find((log) => !log.isCheckpointed)! }
  }

  it.each(['idling', 'a clean stop'])('defer the snapshots of small writes to %s', async (how) => {
    const { fixture, countSnapshots } = await checkpointed(20)
    expect(countSnapshots()).toBe(4)
    await (how === 'idling' ? fixture.pass(COUNT * ROUND_MS) : fixture.restart())
    expect(countSnapshots()).toBe(COUNT)
  })

  it('do not defer the snapshots of large writes', async () => {
    expect((await checkpointed(20_000)).countSnapshots()).toBe(48)
  })

  it('P2: still deduplicate a retry after a power cut', async () => {
    const { fixture, deferred } = await checkpointed(20)
    await fixture.restart('power cut')
    const log = fixture.manager.get('many', deferred.partition)!
    expect(log.recoveryPoint).toBe(4)
    expect(append(log, { producerId: 7, baseSequence: 1 })).toMatchObject({
      kind: 'duplicate',
      baseOffset: 1,
    })
  })

  it('D3: never rebuild producer state from a corrupt batch', async () => {
    const { fixture, deferred } = await checkpointed(20)
    const path = `${deferred.directory}/${'0'.repeat(20)}.log`
    const file = await fixture.run(fixture.node.env.files.open(path, 'append'))
    const producerIdEnd = 50
    await fixture.run(file.writeAt!(producerIdEnd, Uint8Array.of(8)))
    await fixture.run(file.sync())
    fixture.node.crash()
    fixture.node.restart()
    await fixture.open()
    expect([...fixture.manager.quarantined.keys()]).toEqual([`many-${deferred.partition}`])
  })
})
