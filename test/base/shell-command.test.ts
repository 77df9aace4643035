import { expect, it } from 'vitest'
import { millraceCommand } from '../../src/base/shell-command.ts'
import { findQueueNotes } from '../../src/health/queue-findings.ts'

it.each([
  ['orders', '--unclean', 'millrace topic elect orders --unclean'],
  [['a', '-b'], '--unclean', 'millrace topic elect --unclean -- a -b'],
  ['-b', '', 'millrace topic elect -- -b'],
  ["it's $HOME", '', "millrace topic elect 'it'\\''s $HOME'"],
])('millraceCommand() keeps %j a name', (names, flags, expected) => {
  expect(millraceCommand('topic elect', names, flags)).toBe(expected)
})

it.each([
  ["bob's $jobs", "'bob'\\''s $jobs'"],
  ['-"jobs"#1', `-- '-"jobs"#1'`],
  ["'; reboot; '", 'NAME'],
  ['a`b', 'NAME'],
  ['a\u001b[2J', 'NAME'],
  ['a\u202eb', 'NAME'],
])('the advice for queue %j has the argument %s', (groupId, argument) => {
  const [note] = findQueueNotes([{ groupId, settings: { paused: true }, depth: null, partitions: [] }])
  expect(note.advice).toContain(`\`millrace queue resume ${argument}\``)
})

it.each([
  ['jobs', {}, 'jobs --topic work --dead-letter-topic jobs-dead-letters'],
  ['my jobs', {}, "'my jobs' --topic work --dead-letter-topic work-dead-letters"],
  ['my jobs', { deadLetterTopic: 'failed' }, "'my jobs' --topic work"],
])(
  'the advice for lost jobs of queue %j with %j leads to a legal dead-letter topic',
  (groupId, settings, rest) => {
    const partitions = [{ topic: 'work', partition: 0, dropped: 1 }]
    const [note] = findQueueNotes([{ groupId, settings, partitions }])
    expect(note.advice).toContain(`\`millrace queue create ${rest}\``)
  },
)
