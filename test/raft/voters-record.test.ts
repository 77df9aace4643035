/**
 * The record that names the voters (KIP-853), over versions: the first ones knew nothing of where voters listen, and what they
 * wrote is read for ever.
 */
import { describe, expect, it } from 'vitest'
import { ByteReader } from '../../src/bytes/byte-reader.ts'
import { decodeMessage } from '../../src/protocol/schema/codec.ts'
import { array, int16, int32, message, struct, uuid } from '../../src/protocol/schema/fields.ts'
import { readControlRecord } from '../../src/records/control-batch.ts'
import { findVoters, votersBatch } from '../../src/raft/batches.ts'

const VOTERS = [
  { id: 1, directoryId: 'disk1of1xxxxxxxxxxxxxA' },
  { id: 2, directoryId: 'A'.repeat(22) },
]
const WRITTEN_MS = 1_700_000_000_000
/** What the first versions wrote of these voters. */
const FIRST =
  '00000000000000000000006affffffff02b52ceaf90020000000000000018bcfe568000000018bcfe56800ffffffffffffffffffffffffffff' +
  '000000017000000008000000065c00000300000001762b24d687f5c71c71c71c71c71c71c40000000002000000000000000000000000000000' +
  '00000000'

/** As the first versions declare it. */
const FirstVotersRecord = message(
  'VotersRecord',
  { versions: '0', flexible: '0+' },
  { version: int16(), voters: array(struct({ voterId: int32(), voterDirectoryId: uuid() })) },
)

describe('the record of the voters', () => {
  it('is read as the first versions wrote it, and written like that while nobody says where it listens', () => {
    const bytes = Buffer.from(FIRST, 'hex')
    const found = findVoters(bytes)
    expect(found?.voters).toEqual(VOTERS)
    expect(Buffer.from(votersBatch(VOTERS, WRITTEN_MS)).toString('hex')).toBe(FIRST)
  })

  it.each(['kafka', 'legacy'])('recognizes the %s layout with any number of endpoints', (layout) => {
    for (const count of [0, 1, 2, 127, 200])
      for (const name of ['', 'x'.repeat(121), 'x'.repeat(249)]) {
        const endpoints = Array.from({ length: count }, () => ({ name, host: '', port: 0 }))
        const voters = [count === 0 ? VOTERS[0] : { ...VOTERS[0], endpoints }, VOTERS[1]]
        expect({ ...findVoters(votersBatch(voters, WRITTEN_MS, layout)) }).toEqual({
          voters,
          layout,
          renewal: null,
        })
      }
  })

  it('holds where the voters listen, which the first versions pass over', () => {
    const endpoints = [{ name: 'inside', host: 'one.example', port: 65_535 }]
    const batch = votersBatch([{ ...VOTERS[0]!, endpoints }, VOTERS[1]!], WRITTEN_MS)
    const { value } = readControlRecord(batch)!
    expect(findVoters(batch)?.voters).toEqual([{ ...VOTERS[0]!, endpoints }, VOTERS[1]!])
    expect(decodeMessage(FirstVotersRecord, 0, new ByteReader(value!)).voters).toEqual(
      VOTERS.map(({ id, directoryId }) => ({ voterId: id, voterDirectoryId: directoryId })),
    )
  })
})
