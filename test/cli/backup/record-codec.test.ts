/** The record encoding of a backup. */
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { decodeRecords, encodeRecords, MalformedRecords } from '../../../src/transfer/backup/record-codec.ts'
import { seedFromEnv } from '../../support/seed.ts'

const seed = seedFromEnv('backup records')
const bytes = fc.option(fc.uint8Array({ maxLength: 40 }).map((array) => Buffer.from(array)))
const record = fc.record(
  {
    offset: fc.maxSafeNat(),
    timestamp: fc.maxSafeInteger(),
    key: bytes,
    value: bytes,
    headers: fc.array(fc.record({ key: fc.string({ unit: 'binary' }), value: bytes }), { maxLength: 3 }),
  },
  { noNullPrototype: true },
)

async function decode(encoded, chunkBytes) {
  async function* chunks() {
    for (let at = 0; at < encoded.length; at += chunkBytes) yield encoded.subarray(at, at + chunkBytes)
  }
  const records = []
  for await (const some of decodeRecords(chunks())) records.push(...some)
  return records
}

it('decodes what it encoded, however the stream is chunked', () =>
  fc.assert(
    fc.property(fc.array(record), fc.integer({ min: 1, max: 300 }), async (records, chunkBytes) => {
      expect(await decode(encodeRecords(records), chunkBytes)).toEqual(records)
    }),
    { seed, numRuns: 40 },
  ))

it('throws only its own error for damaged bytes', () =>
  fc.assert(
    fc.property(fc.array(record, { minLength: 1 }), fc.nat(), fc.nat(255), async (records, at, byte) => {
      const encoded = encodeRecords(records)
      encoded[at % encoded.length] = byte
      await decode(encoded, 64).catch((error) => expect(error).toBeInstanceOf(MalformedRecords))
      await expect(decode(encodeRecords(records).subarray(0, -1), 64)).rejects.toThrow(MalformedRecords)
    }),
    { seed, numRuns: 40 },
  ))

it('keeps the layout of format version 1', () => {
  const headers = [{ key: 'h', value: Buffer.alloc(0) }]
  const encoded = encodeRecords([
    { offset: 2 ** 32 + 1, timestamp: -1, key: null, value: Buffer.from('v'), headers },
  ])
  expect(encoded.toString('hex')).toBe(
    '00000026 0000000100000001 ffffffffffffffff ffffffff 0000000176 00000001 0000000168 00000000'.replaceAll(
      ' ',
      '',
    ),
  )
})
