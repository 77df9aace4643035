/** The configs that a mirrored topic takes from its source. */
import { expect, it } from 'vitest'
import { planConfigs, tombstoneMsOf } from '../../src/mirror/topic-configs.ts'

const entries = (source, values) => Object.entries(values).map(([name, value]) => ({ name, value, source }))

it('CP1: translates or notes the values that Millrace does not accept, and notes a lower minimum', () => {
  const source = [
    ...entries('default', {
      'delete.retention.ms': '-1',
      'compression.type': 'none',
      'min.insync.replicas': '2',
    }),
    ...entries('topic', { 'segment.ms': '-1', 'write.caching': 'true' }),
  ]
  const target = [
    ...entries('default', {
      'delete.retention.ms': '1',
      'compression.type': 'producer',
      'min.insync.replicas': '1',
    }),
    ...entries('topic', { 'segment.ms': '5' }),
  ]
  const { changes, leftOut } = planConfigs(source, target, 3)
  expect(changes, 'CP1').toEqual([['delete.retention.ms', '9223372036854775807']])
  expect(leftOut.map((text) => text.split('=')[0]).sort()).toEqual(source.map(({ name }) => name).sort())
  expect(tombstoneMsOf(source)).toBe(2 ** 63)
})
