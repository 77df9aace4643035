/** `topic trim` deletes exactly the requested prefix, and nothing after a mistake. */
import { expect, it } from 'vitest'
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
  expect(await millrace(`topic trim ${topic} ${flags}`)).toMatchObject({ code })
  expect((await read(topic)).map(({ value }) => value).join('')).toBe(left)
})

it('topic trim requires confirmation on a terminal', async () => {
  const topic = await createTopic(daily('ab'))
  expect((await millrace(`topic trim ${topic} --before 1`, 'n\n', true)).err).toContain('not confirmed')
  expect(await read(topic)).toHaveLength(2)
  await millrace(`topic trim ${topic} --before 1`, 'y\n', true)
  expect(await read(topic)).toHaveLength(1)
})
