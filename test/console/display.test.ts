/** The console's calculations and text conversions. */
import { expect, it } from 'vitest'
import { nextUsage } from '../../src/console/cluster/usage.ts'
import { planReset } from '../../src/console/groups/reset-plan.ts'
import { indentJson } from '../../src/console/records/json-tokens.ts'
import { encodePayload } from '../../src/console/records/payload.ts'

const indent = (json) =>
  indentJson(json)
    .map(({ text }) => text)
    .join('')

it('indents JSON as JSON.stringify does, with output linear in the input', () => {
  const value = { 'a":': ['\\', '{,}', -1.5e30, null, {}, []], b: { c: true } }
  expect(indent(JSON.stringify(value))).toBe(JSON.stringify(value, null, 2))
  expect(indent('['.repeat(10_000)).length).toBeLessThan(10_000 * 60)
})

it.each([
  ['abc', 'hex'],
  ['0g', 'hex'],
  ['{', 'json'],
])('rejects %j as %s', (text, encoding) => {
  expect(() => encodePayload('value', text, encoding)).toThrow('Cannot send the record: its value')
})

it('derives rates from growth, and ignores what retention removes', () => {
  const reading = (timeMs, endOffset, sizeBytes) => ({
    timeMs,
    topics: [{ name: 't', partitions: [{ partition: 0, leader: 1, replicas: [1] }] }],
    ranges: [{ topic: 't', partition: 0, startOffset: 0, endOffset }],
    replicas: [{ topic: 't', partition: 0, brokerId: 1, lag: 0, sizeBytes }],
  })
  const usage = [reading(0, 100, 1000), reading(2000, 300, 5000), reading(4000, 310, 50)].reduce(
    nextUsage,
    undefined,
  )
  expect(usage.recordRates.map(({ value }) => value)).toEqual([null, 100, 5])
  expect(usage.byteRates.map(({ value }) => value)).toEqual([null, 2000, 0])
})

it.each([
  ['earliest', '', 10],
  ['latest', '', 50],
  ['offset', '999', 50],
  ['shift', '-15', 10],
  ['time', '2030-01-01T00:00', 50],
])('a reset to %s %s stays within the log', async (kind, argument, offset) => {
  const admin = { listOffsets: async () => [{ offset: null }] }
  const partitions = [{ topic: 't', partition: 0, committed: 20, startOffset: 10, endOffset: 50 }]
  expect(await planReset({ admin: () => admin }, partitions, kind, argument)).toMatchObject([{ offset }])
})
