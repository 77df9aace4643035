/**
 * The record that names the voters (KIP-853), over versions: the first ones knew nothing of where voters listen, and what they
 * wrote is read for ever.
 */
import { describe, expect, it } from 'vitest'
import { ByteWriter } from '../../src/bytes/byte-writer.ts'
import { joinBytes } from '../../src/bytes/join-bytes.ts'
import { encodeMessage } from '../../src/protocol/schema/codec.ts'
import { array, int16, int32, message, struct, uuid } from '../../src/protocol/schema/fields.ts'
import { findVoters, votersBatch } from '../../src/raft/batches.ts'
import { endpoints as endpointsField } from '../../src/raft/raft-messages.ts'
import { decodeVotersRecord } from '../../src/raft/voters-record.ts'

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

/** The layout of feature level 1, which is no longer written. */
function legacyRecord(voters) {
  const voter = struct({ voterId: int32(), voterDirectoryId: uuid(), endpoints: endpointsField(0) })
  const declared = message(
    'VotersRecord',
    { versions: '0', flexible: '0+' },
    { version: int16(), voters: array(voter) },
  )
  const writer = new ByteWriter()
  const listed = voters.map(({ id, directoryId, endpoints = [] }) => ({
    voterId: id,
    voterDirectoryId: directoryId,
    endpoints,
  }))
  encodeMessage(declared, 0, { version: 0, voters: listed }, writer)
  return joinBytes(writer.finish())
}

describe('the record of the voters', () => {
  it('is read as the first versions wrote it', () => {
    const bytes = Buffer.from(FIRST, 'hex')
    const found = findVoters(bytes)
    expect(found?.voters).toEqual(VOTERS)
  })

  it.each([
    ['kafka', (voters) => findVoters(votersBatch(voters, WRITTEN_MS))],
    ['legacy', (voters) => decodeVotersRecord(legacyRecord(voters))],
  ])('recognizes the %s layout with any number of endpoints', (_, decode) => {
    for (const count of [0, 1, 2, 127, 200])
      for (const name of ['', 'x'.repeat(121), 'x'.repeat(249)]) {
        const endpoints = Array.from({ length: count }, () => ({ name, host: '', port: 0 }))
        const voters = [count === 0 ? VOTERS[0] : { ...VOTERS[0], endpoints }, VOTERS[1]]
        expect({ ...decode(voters) }).toEqual({ voters, renewal: null })
      }
  })
})
