/** What a release exposes must keep working, so the internal classes that the exports reach may not grow. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { REPOSITORY } from '../support/repository.ts'
import { findReachable } from './reachable-types.ts'

it('the built declarations compile, and reach only the internal classes and members that 0.2.0 did', () => {
  const lines = readFileSync(join(import.meta.dirname, 'reachable-types.txt'), 'utf8')
    .trimEnd()
    .split('\n')
  const released = new Set(
    lines.flatMap((line) => {
      const [name, ...members] = line.split(' ')
      return [name, ...members.map((member) => `${name}.${member}`)]
    }),
  )
  const { names, errors } = findReachable(join(REPOSITORY, 'dist/src'))
  expect(errors).toEqual([])
  expect(names).toContain('Partition.highWatermark')
  expect(
    names.filter((name) => !released.has(name)),
    'mark these, or the way to them, @internal',
  ).toEqual([])
})
