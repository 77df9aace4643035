import { expect, it } from 'vitest'
import { expectOnlyCorrections } from './differences.ts'

const LISTED = { covers: /^a$/, note: 'Take a backup' }
const CHANGELOG = '- Take a\n  backup first.'

it('passes a difference that is listed and in the changelog', () => {
  expect(() => expectOnlyCorrections(['a'], [LISTED], CHANGELOG)).not.toThrow()
})

it.each([
  ['an unlisted difference', ['a', 'other'], LISTED, 'other'],
  [
    'a correction that the changelog lacks',
    ['a'],
    { ...LISTED, note: 'no such line' },
    'the changelog lacks',
  ],
  ['a correction that nothing needs', [], LISTED, 'no difference needs'],
])('fails %s', (_name, differences, correction, message) => {
  expect(() => expectOnlyCorrections(differences, [correction], CHANGELOG)).toThrow(message)
})
