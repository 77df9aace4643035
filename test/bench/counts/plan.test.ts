import { spawnSync } from 'node:child_process'
import { expect, it } from 'vitest'
import { V8_FLAGS } from '../../../bench/counts/plan.ts'

it('uses only V8 flags that this version of Node has', () => {
  const { status, stderr } = spawnSync(process.execPath, [...V8_FLAGS, '--eval', '0'], { encoding: 'utf8' })

  expect([status, stderr]).toEqual([0, ''])
})
