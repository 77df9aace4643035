/** `topic trim` deletes exactly the requested prefix, and nothing after a mistake. */
import { expect, it } from 'vitest'
import { describeTrimSpace } from '../../../cli/topic/trim-space.ts'
import { daily, useBroker } from '../embedded.ts'

const { millrace, createTopic, read } = useBroker()

it.each([
  ['--before 1', 0, 'bcdy'],
  ['--before 3 -p 0', 0, 'dxy'],
  ['--before 2020-01-03T00:00Z', 0, 'cd'],
  ['--before latest', 0, ''],
  ['--before latest --dry-run', 0, 'abcdxy'],
  ['--before 3', 1, 'abcdxy'],
  ['--before 1 -p 0,2', 5, 'abcdxy'],
  ['--before 2020-02-30', 2, 'abcdxy'],
])('topic trim %s exits with %i and leaves "%s"', async (flags, code, left) => {
  const topic = await createTopic(
    [...daily('abcd'), ...daily('xy').map((record) => ({ ...record, partition: 1 }))],
    2,
  )
  expect(await millrace(`topic trim ${topic} ${flags} --yes`)).toMatchObject({ code })
  expect((await read(topic)).map(({ value }) => value).join('')).toBe(left)
})

it('topic trim requires confirmation on a terminal', async () => {
  const topic = await createTopic(daily('ab'))
  expect((await millrace(`topic trim ${topic} --before 1`, 'n\n', true)).err).toContain('not confirmed')
  expect(await read(topic)).toHaveLength(2)
  await millrace(`topic trim ${topic} --before 1`, 'y\n', true)
  expect(await read(topic)).toHaveLength(1)
})

it('topic trim reports the space that it frees, and the trim that would free more', async () => {
  const topic = await createTopic(daily('abcd'))
  const command = `millrace topic trim ${topic} --partitions 0 --before 4`
  expect((await millrace(`topic trim ${topic} --before 1 --yes`)).err).toMatch(
    new RegExp(`Freed 0 B on 1 replica\n.*\n  ${command}`),
  )
  expect((await millrace(`topic trim ${topic} --before 4 --dry-run`)).err).toMatch(
    /Would free [1-9]\d+ B on 1 replica\n$/,
  )
  expect((await millrace(`topic trim ${topic} --before 4 --yes`)).err).toMatch(
    /Freed [1-9]\d+ B on 1 replica\n$/,
  )
})

it('topic trim claims no space that a late record keeps, or that a replica has yet to free', () => {
  const replica = (brokerId: number, effect = {}) => ({
    brokerId,
    partition: 0,
    effect: { freedBytes: 0, keptBytes: 0, keptStartOffset: 9, keptEndOffset: 9, ...effect },
  })
  const before = [1, 2, 3].map((id) => replica(id, { freedBytes: 500 }))
  const after = [
    replica(1, { keptBytes: 70, keptEndOffset: 10 }),
    replica(2, { keptBytes: 570, keptStartOffset: 0, keptEndOffset: 10 }),
    replica(3, { freedBytes: 500 }),
  ]
  expect(describeTrimSpace('t', before, after).slice(0, 2)).toEqual([
    'Freed 500 B on 3 replicas',
    expect.stringContaining('500 B on broker 3 are not freed yet'),
  ])
})

it.each(['pasted', '-pasted'])(
  'the command that topic trim advises for %s runs as printed',
  async (topic) => {
    await millrace(`topic create -- ${topic}`)
    await millrace(`produce -- ${topic}`, 'a\nb\n')
    const { err } = await millrace(`topic trim --before 1 --yes -- ${topic}`)

    const advised = await millrace(/^ +millrace (.*)$/m.exec(err)[1], 'y\n', true)

    expect(advised.code).toBe(0)
    expect(advised.err).toMatch(/Freed [1-9]/)
  },
)
