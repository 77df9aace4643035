/**
 * Blocks that the disk does not give (docs/development/faults.md ST-10): they concern the log they lie in, as rot does, and nobody takes what
 * cannot be read for what was never written.
 */
import { describe, expect, it } from 'vitest'
import type { Env } from '../../../src/env/index.ts'
import { METADATA_TOPIC, NO_FAILURE } from '../../../src/log/fs/file-names.ts'
import type { LogManager } from '../../../src/log/manager/log-manager.ts'
import {
  append,
  faultsIn,
  logConfig,
  openHome,
  readAll,
  simulate,
  TOPIC_ID,
  whenDurable,
} from '../support.ts'

const HOME = '/data/log'
const CONFIG = logConfig({ segmentBytes: 300, tailCacheBytes: 0 })
const COUNT = 10

const open = (env: Env): Promise<LogManager> => openHome(env, HOME, CONFIG)

/** Two logs of some segments, checkpointed in the middle; then the process is killed. */
async function twoLogs(seed: string, topics = ['good', 'bad']) {
  const { simulation, env } = simulate(seed)
  const node = simulation.node('a')
  const manager = await simulation.runUntil(open(env))
  for (const topic of topics) {
    const log = await simulation.runUntil(manager.create(topic, 0, TOPIC_ID, CONFIG))
    for (let index = 0; index < COUNT; index++) {
      append(log, { producerId: 1, baseSequence: index })
      if (index === COUNT / 2) await simulation.runUntil(manager.maintenance.checkpoint())
    }
    await simulation.runUntil(whenDurable(log, COUNT))
  }
  node.crash()
  const unreadable = (isBad: (path: string) => boolean) =>
    node.disk.fail({ kind: 'read', isSticky: true, path: isBad })
  return { simulation, node, unreadable }
}

describe('A start that cannot read', () => {
  it('ST-10 D3: a block of one log leaves that as it is, serves the others, and has it whole once it can be read', async () => {
    const { simulation, node, unreadable } = await twoLogs('one log')
    const heal = unreadable((path) => path.includes('/bad-0/') && path.endsWith('.log'))
    const manager = await simulation.runUntil(open(node.restart()))
    expect([...manager.quarantined.keys()]).toEqual(['bad-0'])
    expect(manager.quarantined.get('bad-0')).toMatchObject({ code: 'LOG_CORRUPT' })
    expect(manager.quarantined.get('bad-0')?.message).toMatch(
      /bad-0: Cannot perform read on .+\.log: the device failed/,
    )
    expect(manager.get('good', 0)?.logEndOffset).toBe(COUNT)
    await simulation.runUntil(manager.close())
    heal()
    const again = await simulation.runUntil(open(node.env))
    expect([...again.quarantined.keys()]).toEqual([])
    expect(again.get('bad', 0)?.durableEndOffset).toBe(COUNT)
    await simulation.runUntil(again.close())
    expect(await simulation.runUntil(faultsIn(node.env, HOME))).toEqual([])
  })

  it.each([/\.(time)?index$/, /\.snapshot$/, /leader-epoch-checkpoint$/, /offset-checkpoint$/])(
    'D5: what matches %s has it made anew from the log',
    async (name) => {
      const { simulation, node, unreadable } = await twoLogs(`caches ${name}`)
      unreadable((path) => name.test(path))
      const manager = await simulation.runUntil(open(node.restart()))
      expect([...manager.quarantined.keys()]).toEqual([])
      for (const log of manager.logs()) {
        expect([log.logEndOffset, log.latestEpoch, log.producerCount]).toEqual([COUNT, 0, 1])
        expect((await simulation.runUntil(readAll(log))).length).toBe(log.sizeBytes)
      }
      expect(manager.logs()).toHaveLength(2)
    },
  )

  it('ST-7 ST-10: a log that a failed sync left in doubt does not believe it later either', async () => {
    const { simulation, node, unreadable } = await twoLogs('in doubt')
    await simulation.runUntil(node.restart().files.remove(`${HOME}/${NO_FAILURE}`))
    const heal = unreadable((path) => path.includes('/bad-0/') && path.endsWith('.log'))
    const manager = await simulation.runUntil(open(node.env))
    expect([...manager.quarantined.keys()]).toEqual(['bad-0'])
    expect(manager.get('good', 0)?.logEndOffset).toBe(COUNT)
    await simulation.runUntil(manager.close())
    heal()
    const rewritten = new Set<string>()
    node.disk.onOperation = (_number, kind, path) => {
      if (kind === 'rename' && path.endsWith('.log.tmp')) rewritten.add(path.split('/').at(-2)!)
    }
    const again = await simulation.runUntil(open(node.env))
    expect([...rewritten].sort()).toEqual(['bad-0', 'good-0'])
    expect(again.get('bad', 0)?.durableEndOffset).toBe(COUNT)
    expect(node.disk.contents(`${HOME}/${NO_FAILURE}`)).not.toBeNull()
  })

  it('ST-7 ST-10: a log retries it after a backoff, and first rewrites what a failed sync left in doubt', async () => {
    const { simulation, node, unreadable } = await twoLogs('retry')
    await simulation.runUntil(node.restart().files.remove(`${HOME}/${NO_FAILURE}`))
    const heal = unreadable((path) => path.includes('/bad-0/') && path.endsWith('.log'))
    const manager = await simulation.runUntil(open(node.env))
    const retryLater = async () => {
      await simulation.runUntil(new Promise((resolve) => simulation.schedule(5000, 'retry', resolve)))
      return simulation.runUntil(manager.retryOpen('bad', 0))
    }
    expect(await retryLater()).toBe(false)
    heal()
    const rewritten = new Set<string>()
    node.disk.onOperation = (_number, kind, path) => {
      if (kind === 'rename' && path.endsWith('.log.tmp')) rewritten.add(path.split('/').at(-2)!)
    }
    expect([await retryLater(), await retryLater()]).toEqual([false, true])
    expect([...rewritten]).toEqual(['bad-0'])
    expect(manager.quarantined.size).toBe(0)
    expect(manager.get('bad', 0)?.durableEndOffset).toBe(COUNT)
    await simulation.runUntil(manager.close())
    expect(await simulation.runUntil(faultsIn(node.env, HOME))).toEqual([])
  })

  it.each([
    ['anything', () => true, ['good']],
    ['whose directory it is', (path: string) => path.endsWith('meta.properties'), ['good']],
    ['the metadata log', (path: string) => path.includes(METADATA_TOPIC), [METADATA_TOPIC]],
  ])('D4: %s is none', async (_, isBad, topics) => {
    const { simulation, node, unreadable } = await twoLogs(`no start: ${_}`, topics)
    await simulation.runUntil(node.restart().files.remove(`${HOME}/${NO_FAILURE}`))
    unreadable(isBad)
    await expect(simulation.runUntil(open(node.env))).rejects.toMatchObject({ code: 'FILE_UNREADABLE' })
  })
})

it('ST-10: a block that keeps a log from being cut ends this life, and the next one does without that log', async () => {
  const { simulation, node, unreadable } = await twoLogs('cut')
  const manager = await simulation.runUntil(open(node.restart()))
  unreadable((path) => path.includes('/bad-0/') && path.endsWith('.log'))
  await expect(simulation.runUntil(manager.get('bad', 0)!.truncateTo(3))).rejects.toMatchObject({
    code: 'LOG_FAILED',
  })
  expect(manager.failure).toMatchObject({ code: 'LOG_DIRECTORY_FAILED' })
  node.crash()
  const next = await simulation.runUntil(open(node.restart()))
  expect([...next.quarantined.keys()]).toEqual(['bad-0'])
  expect(append(next.get('good', 0)!)).toMatchObject({ kind: 'appended' })
})
