import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { LogChanges } from '../../../src/log/manager/log-changes.ts'

/** Queues tasks named `topic-partition` or `other`. @returns Those that ran together, turn by turn. */
async function turnsOf(names) {
  const changes = new LogChanges()
  const running = []
  for (const name of names) {
    const task = () => new Promise((end) => running.push({ name, end }))
    const [topic, partition] = name.split('-')
    void (name === 'other' ? changes.run(task) : changes.runCreation(topic, Number(partition), task))
  }
  const turns = []
  for (await nextTurn(); running.length > 0; await nextTurn()) {
    turns.push(running.map(({ name }) => name).join(' '))
    for (const { end } of running.splice(0)) end()
  }
  return turns
}

it.each([
  ['different partitions of a topic together', ['a-0 a-1 a-2']],
  ['the same partition one after the other', ['a-0 a-1', 'a-0']],
  ['different topics one after the other', ['a-0', 'A-1', 'a-2']],
  ['nothing beside or ahead of another change', ['other', 'a-0 a-1', 'other', 'a-2']],
])('creates %s', async (_, turns) => {
  expect(await turnsOf(turns.join(' ').split(' '))).toEqual(turns)
})

it('reports a failure to its caller alone, and is idle only after the other creations', async () => {
  const changes = new LogChanges()
  const events = []
  const failed = changes.runCreation('a', 0, () => Promise.reject(new Error('full')))
  void changes.runCreation('a', 1, () => nextTurn().then(() => events.push('created')))
  await expect(failed).rejects.toThrow('full')
  await changes.idle()
  expect(events).toEqual(['created'])
  expect(await changes.runCreation('a', 0, () => Promise.resolve('again'))).toBe('again')
})
