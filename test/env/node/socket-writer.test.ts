/** A socket that shows no progress within a write, as on Windows. */
import { Writable } from 'node:stream'
import { expect, it } from 'vitest'
import { writeLengthPrefix } from '../../../src/env/length-prefix.ts'
import { SocketWriter } from '../../../src/env/node/socket-writer.ts'

const STALL_MS = 10
const MESSAGE = Buffer.alloc(4_000_000, 'abcdefg')

/** A writer with one large message, whose peer takes the given number of bytes at each call of `read`. */
function send() {
  const written: Buffer[] = []
  let pending: { bytes: number; done: () => void } | null = null
  const socket = new Writable({
    writev(chunks, done) {
      written.push(...chunks.map(({ chunk }) => chunk))
      pending = { bytes: chunks.reduce((sum, { chunk }) => sum + chunk.length, 0), done }
    },
    write(chunk, _, done) {
      written.push(chunk)
      pending = { bytes: chunk.length, done }
    },
  })
  const writer = new SocketWriter(
    socket,
    { endOfTurn() {} },
    Infinity,
    writeLengthPrefix,
    () => undefined,
    true,
  )
  writer.write([MESSAGE])
  writer.flush()
  const read = (bytes: number): void => {
    while (pending !== null && pending.bytes <= bytes) {
      const { done } = pending
      bytes -= pending.bytes
      pending = null
      done()
    }
    if (pending !== null) pending.bytes -= bytes
  }
  return { socket, writer, written, read }
}

it('a reader is stalled only once it stops making progress', () => {
  const { writer, read } = send()
  for (let step = 0; step <= 5; step++) {
    read(300_000)
    expect(writer.isStalled(step * STALL_MS, STALL_MS)).toBe(false)
  }
  expect(writer.isStalled(6 * STALL_MS, STALL_MS)).toBe(true)
})

it('a write by someone else comes after the whole frame', () => {
  const { socket, written, read } = send()
  socket.write('pong')
  read(Infinity)
  expect(Buffer.concat(written).subarray(4)).toEqual(Buffer.concat([MESSAGE, Buffer.from('pong')]))
})
