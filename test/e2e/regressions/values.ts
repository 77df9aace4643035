/** The values of a program's records. Each follows from its record's index, so that a reader can check it without a copy. */
import { Prng } from '../../../src/env/sim/prng.ts'
import type { Records } from './programs.ts'

const NOISE_BYTES = 2 * 1024 * 1024
const random = new Prng(1, 'values')
const NOISE = Buffer.from(new Uint32Array(NOISE_BYTES / 4).map(() => random.uint32()).buffer).toString(
  'base64',
)

export class Values {
  readonly #records: Records
  readonly #shared: unknown

  constructor(records: Records) {
    this.#records = records
    this.#shared = this.#create(0)
  }

  get producerOptions() {
    const { compression, batchBytesMax, form } = this.#records
    return {
      compression,
      batchBytesMax,
      value: form === 'object' ? { serialize: JSON.stringify } : undefined,
    }
  }

  /** The records from `start` up to, but without, `end`. A key is its record's index. */
  slice(topic: string, start: number, end: number): { topic: string; key: string; value: unknown }[] {
    return Array.from({ length: Math.min(end, this.#records.count) - start }, (_, index) => ({
      topic,
      key: String(start + index),
      value: this.#records.isShared ? this.#shared : this.#create(start + index),
    }))
  }

  matches(index: number, value: Uint8Array | null): boolean {
    const text = this.#text(this.#records.isShared ? 0 : index)
    return textOf(value) === (this.#records.form === 'object' ? `{"text":"${text}"}` : text)
  }

  #create(index: number): unknown {
    const text = this.#text(index)
    return { bytes: () => Buffer.from(text), text: () => text, object: () => ({ text }) }[
      this.#records.form
    ]()
  }

  #text(index: number): string {
    const { valueBytes, noisePercent } = this.#records
    const noiseBytes = Math.ceil((valueBytes * noisePercent) / 100)
    const position = (index * (noiseBytes + 1)) % NOISE_BYTES
    return NOISE.slice(position, position + noiseBytes).padEnd(valueBytes, '.')
  }
}

export function textOf(bytes: Uint8Array | null): string {
  return bytes === null ? '' : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1')
}
