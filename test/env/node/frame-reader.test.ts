import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { FrameReader } from '../../../src/env/node/frame-reader.ts'

const SEED = Number(process.env['SEED'] ?? 20_260_101)
const MESSAGE_BYTES_MAX = 70_000

const FINAL = 0x80
const [CONTINUATION, TEXT, BINARY, CLOSE, PING] = [0, 1, 2, 8, 9]

interface Frame {
  readonly first: number
  readonly payload: Uint8Array
  /** Null: not masked. */
  readonly key: number | null
}

const binary = (payload: Uint8Array, key: number | null = 0): Frame => ({
  first: FINAL | BINARY,
  payload,
  key,
})
const control = (opcode: number, text: string, key: number | null = 0): Frame => {
  return { first: FINAL | opcode, payload: Buffer.from(text), key }
}

/** The frame on the wire; its payload is as given, as if it had been masked before. */
function encode({ first, payload, key }: Frame): Buffer {
  const masked = key === null ? 0 : 0x80
  const { length } = payload
  const header =
    length < 126
      ? [first, masked | length]
      : length < 2 ** 16
        ? [first, masked | 126, length >>> 8, length & 255]
        : [
            first,
            masked | 127,
            0,
            0,
            0,
            0,
            length >>> 24,
            (length >>> 16) & 255,
            (length >>> 8) & 255,
            length & 255,
          ]
  return Buffer.concat([Buffer.from(header), Buffer.alloc(key === null ? 0 : 4, key ?? 0), payload])
}

function reader(isMasked = true) {
  const messages: string[] = []
  /** What was told, in order: messages, and what was passed on between them as one piece. */
  const events: string[] = []
  const passed: Uint8Array[] = []
  let tooLong: string | null = null
  const frames = new FrameReader({
    isMasked,
    messageBytesMax: MESSAGE_BYTES_MAX,
    onMessage: (message) => {
      messages.push(Buffer.from(message).toString('latin1'))
      events.push('message')
    },
    passOn: (bytes) => {
      passed.push(bytes)
      if (events.at(-1) !== 'passed') events.push('passed')
    },
    onTooLong: (reason) => {
      tooLong = reason
    },
  })
  return { frames, messages, events, passedOn: () => Buffer.concat(passed), fault: () => tooLong }
}

function pushInPieces(frames: FrameReader, stream: Uint8Array, sizes: readonly number[]): void {
  for (let position = 0, index = 0; position < stream.length; index++) {
    const size = sizes[index % Math.max(1, sizes.length)] ?? stream.length
    frames.push(stream.slice(position, position + size))
    position += size
  }
}

describe('FrameReader', () => {
  test('NW-4: however the stream is cut, plain messages are told and all else is passed on as it came', async () => {
    const payload = fc.oneof(
      { weight: 8, arbitrary: fc.uint8Array({ minLength: 1, maxLength: 300 }) },
      {
        weight: 1,
        arbitrary: fc.constantFrom(125, 126, 65_535, 65_536).map((length) => new Uint8Array(length).fill(7)),
      },
    )
    const frame = fc.oneof(
      payload.map((bytes) => ({ frames: [binary(bytes)], isPlain: true })),
      payload.map((bytes) => ({ frames: [binary(bytes, 0x5a)], isPlain: false })),
      fc.constant({ frames: [control(PING, 'still there?')], isPlain: false }),
      fc.constant({ frames: [control(PING, '')], isPlain: false }),
      fc.tuple(payload, payload).map(([begin, end]) => {
        const fragments = [
          { first: BINARY, payload: begin.subarray(0, 300), key: 0 },
          control(PING, 'in between'),
          { first: FINAL | CONTINUATION, payload: end.subarray(0, 300), key: 0 },
        ]
        return { frames: fragments, isPlain: false }
      }),
    )
    const sizes = fc.array(fc.oneof(fc.integer({ min: 1, max: 20 }), fc.integer({ min: 1, max: 70_000 })))
    await fc.assert(
      fc.property(fc.array(frame, { maxLength: 12 }), sizes, (sent, cuts) => {
        const { frames, messages, passedOn, fault } = reader()
        pushInPieces(frames, Buffer.concat(sent.flatMap((each) => each.frames.map(encode))), cuts)
        const plain = sent.filter(({ isPlain }) => isPlain).flatMap((each) => each.frames)
        const others = sent.filter(({ isPlain }) => !isPlain).flatMap((each) => each.frames)
        expect(messages).toEqual(plain.map((each) => Buffer.from(each.payload).toString('latin1')))
        expect(passedOn().equals(Buffer.concat(others.map(encode)))).toBe(true)
        expect(frames.isMidMessage).toBe(false)
        expect(fault()).toBe(null)
      }),
      { seed: SEED },
    )
  })

  test('what is passed on comes in its place among the messages', () => {
    const { frames, events } = reader()
    const one = binary(Buffer.from('one'))
    frames.push(Buffer.concat([one, control(PING, 'a'), one, one, control(PING, ''), one].map(encode)))
    expect(events).toEqual(['message', 'passed', 'message', 'message', 'passed', 'message'])
  })

  test('a client takes frames that are not masked, and leaves masked ones to ws, which refuses them', () => {
    const { frames, messages, passedOn } = reader(false)
    frames.push(encode(binary(Buffer.from('from the server'), null)))
    frames.push(encode(binary(Buffer.from('masked'), 0)))
    expect(messages).toEqual(['from the server'])
    expect(passedOn().equals(encode(binary(Buffer.from('masked'), 0)))).toBe(true)
  })

  test('X1: a message over the bound ends the stream at its header, whole or in fragments, of any length', () => {
    const tooMuch = new Uint8Array(MESSAGE_BYTES_MAX + 1)
    const half = new Uint8Array(MESSAGE_BYTES_MAX / 2 + 1)
    const header2to63 = Buffer.from([0x82, 0xff, 0x7f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0])
    const first = encode({ first: BINARY, payload: half, key: 0 })
    for (const stream of [
      encode(binary(tooMuch)).subarray(0, 14),
      encode({ first: FINAL | TEXT, payload: tooMuch, key: 1 }).subarray(0, 14),
      header2to63,
      Buffer.concat([first, encode({ first: FINAL | CONTINUATION, payload: half, key: 0 }).subarray(0, 8)]),
    ]) {
      const { frames, messages, fault } = reader()
      frames.push(stream.subarray(0, -1))
      expect(fault()).toBe(null)
      frames.push(stream.subarray(-1))
      expect(fault()).toBe(`sent a message of more than ${MESSAGE_BYTES_MAX} bytes`)
      frames.push(encode(binary(Buffer.from('later'))))
      expect(messages).toEqual([])
    }
  })

  test('X12: a bound that is lowered holds from the next message on', () => {
    const { frames, messages, fault } = reader()
    const stream = encode(binary(new Uint8Array(50)))
    frames.push(stream.subarray(0, 20))
    frames.messageBytesMax = 10
    frames.push(stream.subarray(20))
    expect([messages.length, fault()]).toEqual([1, null])
    frames.push(stream.subarray(0, 14))
    expect(fault()).toBe('sent a message of more than 10 bytes')
  })

  test('a message that is cut counts as begun, in its header, payload and between fragments', () => {
    for (const stream of [encode(binary(new Uint8Array(200))), encode(binary(new Uint8Array(200), 9))]) {
      for (const count of [1, 5, 100]) {
        const { frames } = reader()
        frames.push(stream.subarray(0, count))
        expect(frames.isMidMessage).toBe(true)
        frames.push(stream.subarray(count))
        expect(frames.isMidMessage).toBe(false)
      }
    }
    const { frames } = reader()
    frames.push(encode({ first: BINARY, payload: new Uint8Array(3), key: 0 }))
    expect(frames.isMidMessage).toBe(true)
  })

  test('muted, it tells no message, and passes the goodbye on; after that nothing is looked at', () => {
    const { frames, messages, passedOn } = reader()
    const stream = encode(binary(new Uint8Array(50)))
    frames.push(stream.subarray(0, 30))
    frames.mute()
    const goodbye = encode(control(CLOSE, ''))
    frames.push(Buffer.concat([stream.subarray(30), goodbye, encode(control(PING, 'too late'))]))
    expect(messages).toEqual([])
    expect(passedOn().equals(goodbye)).toBe(true)
  })
})
