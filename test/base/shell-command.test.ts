import { expect, it } from 'vitest'
import { millraceCommand } from '../../src/base/shell-command.ts'

it.each([
  ['orders', '--unclean', 'millrace topic elect orders --unclean'],
  [['a', '-b'], '--unclean', 'millrace topic elect --unclean -- a -b'],
  ['-b', '', 'millrace topic elect -- -b'],
  ["it's $HOME", '', "millrace topic elect 'it'\\''s $HOME'"],
])('millraceCommand() keeps %j a name', (names, flags, expected) => {
  expect(millraceCommand('topic elect', names, flags)).toBe(expected)
})
