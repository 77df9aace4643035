import { expect, it } from 'vitest'
import { crc32c } from '../../../src/bytes/crc32c.ts'
import { Prng } from '../../../src/env/sim/prng.ts'
import {
  decodeFrame,
  encodeOwner,
  findFrameSize,
  FrameBuilder,
} from '../../../src/log/journal/journal-format.ts'
import { setInt32At } from '../../../src/records/integers.ts'
import { seedFromEnv } from '../../support/seed.ts'

const SEQUENCE = 1_700_000_000_000

function sample(): Uint8Array {
  const builder = new FrameBuilder()
  const owner = encodeOwner('orders-3', 'id')
  const chunks = [Uint8Array.of(1, 2), Uint8Array.of(3)]
  builder.add({ owner, baseOffset: 2 ** 40, endOffset: 2 ** 40 + 2, chunks, size: 3 })
  builder.add({ owner, baseOffset: 0, endOffset: 0, chunks: [], size: 0 })
  return builder.seal(SEQUENCE)
}

it('a frame has the documented layout, and belongs to one file', () => {
  const frame = sample()
  const owner = `000b${Buffer.from('orders-3 id').toString('hex')}`
  expect(Buffer.from(frame.subarray(4)).toString('hex')).toBe(
    `00000057 0001 0000018bcfe56800 ${owner} 0000010000000000 0000010000000002 00000003 010203 ${owner} ${'0'.repeat(40)}`.replaceAll(
      ' ',
      '',
    ),
  )
  expect(decodeFrame(frame)).toEqual([
    { log: 'orders-3', topicId: 'id', baseOffset: 2 ** 40, endOffset: 2 ** 40 + 2, position: 51, size: 3 },
    { log: 'orders-3', topicId: 'id', baseOffset: 0, endOffset: 0, position: 87, size: 0 },
  ])
  expect([findFrameSize(frame, SEQUENCE), findFrameSize(frame, SEQUENCE + 1)]).toEqual([87, null])
})

it('D2: a frame with any changed byte, or without its end, is torn', () => {
  const frame = sample()
  for (let position = 0; position < frame.length; position++)
    expect(decodeFrame(frame.with(position, frame[position]! ^ 1))).toBe('torn')
  expect(decodeFrame(frame.subarray(0, -1))).toBe('torn')
})

it('random content under a valid CRC is rejected, or yields entries within the frame', () => {
  const seed = seedFromEnv('journal format')
  const random = new Prng(String(seed), 'frames')
  const original = sample()
  for (let round = 0; round < 2000; round++) {
    const frame = original.with(8 + random.below(original.length - 8), random.below(256))
    setInt32At(frame, 0, crc32c(frame, 4))
    const entries = decodeFrame(frame)
    if (frame[9] !== 1) expect(entries).toBe('unsupported')
    if (typeof entries === 'string') continue
    for (const { position, size } of entries)
      expect(position + size, `SEED=${seed}`).toBeLessThanOrEqual(frame.length)
  }
})
