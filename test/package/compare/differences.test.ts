import { expect, it } from 'vitest'
import { expectOnlyCorrections } from './differences.ts'

const LISTED = { levels: [3], covers: /^a$/, note: 'Take a [backup]' }

it('passes a difference that is listed and in the manual', () => {
  expect(() => expectOnlyCorrections(3, ['a'], [LISTED])).not.toThrow()
})

it.each([
  ['an unlisted difference', ['a', 'other'], LISTED, 'other'],
  ['a correction of another release', ['a'], { ...LISTED, levels: [4] }, '\na\n'],
  ['a correction that the manual lacks', ['a'], { ...LISTED, note: 'no such line' }, 'the manual lacks'],
  ['a correction that nothing needs', [], LISTED, 'no difference needs'],
])('fails %s', (_name, differences, correction, message) => {
  expect(() => expectOnlyCorrections(3, differences, [correction])).toThrow(message)
})
