/** Checkpoints as docs/development/formats.md shows them: whole, or as good as missing. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import {
  formatEpochCheckpoint,
  formatOffsetCheckpoint,
  parseEpochCheckpoint,
  parseOffsetCheckpoint,
} from '../../../src/log/fs/checkpoint-file.ts'
import { REPOSITORY } from '../../support/repository.ts'

const EPOCHS = [
  { epoch: 12, startOffset: 3223 },
  { epoch: 13, startOffset: 4633 },
]
const OFFSETS = [
  { topic: 'orders', partition: 0, offset: 1700 },
  { topic: 'orders', partition: 1, offset: 12 },
]
const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text)

describe('A checkpoint', () => {
  it('comes back as it was written, also when nothing is in it', () => {
    expect(parseEpochCheckpoint(formatEpochCheckpoint(EPOCHS))).toEqual(EPOCHS)
    expect(parseEpochCheckpoint(formatEpochCheckpoint([]))).toEqual([])
    expect([...parseOffsetCheckpoint(formatOffsetCheckpoint(OFFSETS))!]).toEqual([
      ['orders-0', 1700],
      ['orders-1', 12],
    ])
  })

  it('has the lines that the document shows', () => {
    const document = readFileSync(join(REPOSITORY, 'docs/development/formats.md'), 'utf8')
    for (const line of new TextDecoder().decode(formatOffsetCheckpoint(OFFSETS)).trim().split('\n'))
      expect(document).toContain(`\n${line} `)
  })

  it('D5, ST-3: counts as missing with any bit flipped, and cut anywhere but for its last line feed', () => {
    const sound = formatEpochCheckpoint(EPOCHS)
    for (let bit = 0; bit < 8 * (sound.length - 1); bit++) {
      const flipped = sound.slice()
      flipped[bit >> 3]! ^= 1 << (bit & 7)
      expect(parseEpochCheckpoint(flipped), `bit ${bit}`).toBeNull()
    }
    for (let size = 0; size < sound.length - 1; size++)
      expect(parseEpochCheckpoint(sound.slice(0, size)), `${size} bytes`).toBeNull()
  })

  it('is read as Kafka writes it, and as our first version did', () => {
    expect(parseEpochCheckpoint(bytesOf('0\n2\n12 3223\n13 4633\n'))).toEqual(EPOCHS)
    expect(parseEpochCheckpoint(bytesOf('0\n3\n12 3223\n13 4633\n'))).toBeNull()
  })
})
