/** Which brokers count as one machine. */
import { expect, it } from 'vitest'
import { countMachines } from '../../src/base/safe-replication.ts'

it.each([
  ['one --processes command', '1@a 10001@a 20001@a 30001@a', 1],
  ['two such commands', '1@a 10001@a 2@b 10002@b', 2],
  ['three commands behind one host', '1@a 2@a 3@a', 3],
  ['high IDs on three hosts', '10001@a 20001@b 30001@c', 3],
])('counts %s', (_name, brokers, count) => {
  const parsed = brokers
    .split(' ')
    .map((one) => ({ id: Number(one.split('@')[0]), host: one.split('@')[1]! }))
  expect(countMachines(parsed)).toBe(count)
})
