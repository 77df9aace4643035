/** Sends one small pre-encoded produce request over and over, on a connection for each partition, for a time. */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { patternedBytes } from '../core/pattern.ts'
import type { Outcome } from './generator.ts'
import { timed } from '../usage.ts'
import { produceFrame, recordBatch, SIZE_BYTES } from './frames.ts'

/** The position of the only partition's error code in a Produce response of version 7, without the topic's name. */
const ERROR_CODE_OFFSET = SIZE_BYTES + 4 + 4 + 2 + 4 + 4

export interface FloodWork {
  readonly topic: string
  readonly recordBytes: number
  /** Of each connection. */
  readonly inFlightMax: number
  readonly durationMs: number
}

/** @param addresses - The `host:port` of each partition's leader. */
export async function floodLoad(
  addresses: readonly string[],
): Promise<{ run(work: FloodWork): Promise<Outcome> }> {
  const sockets = addresses.map((address): Socket => {
    const [host, port] = address.split(':') as [string, string]
    return connect({ host, port: Number(port), noDelay: true })
  })
  await Promise.all(sockets.map((socket) => once(socket, 'connect')))
  return {
    run: async ({ topic, recordBytes, inFlightMax, durationMs }) => {
      const batch = recordBatch([patternedBytes(recordBytes)], Date.now())
      let records = 0
      const send = async (socket: Socket, partition: number): Promise<void> => {
        const request = produceFrame(topic, partition, batch)
        const count = await sendWindowed(socket, request, topic, inFlightMax, durationMs)
        records += count
      }
      const cost = await timed(() => Promise.all(sockets.map(send)))
      return { ...cost, records, bytes: records * recordBytes, latency: null }
    },
  }
}

/** Sends `request` until `durationMs` has passed. @returns How many were sent, once the broker has acknowledged all of them. */
function sendWindowed(
  socket: Socket,
  request: Buffer,
  topic: string,
  inFlightMax: number,
  durationMs: number,
): Promise<number> {
  const endMs = performance.now() + durationMs
  const errorOffset = ERROR_CODE_OFFSET + Buffer.byteLength(topic)
  // One write for many small requests costs far less than a write for each.
  const window = Buffer.concat(Array<Buffer>(inFlightMax).fill(request))
  return new Promise((resolve, reject) => {
    let sent = 0
    let answered = 0
    let rest: Buffer = Buffer.alloc(0)
    const send = (count: number): void => {
      if (count > 0) socket.write(window.subarray(0, count * request.length))
      sent += count
    }
    const onData = (chunk: Buffer): void => {
      const bytes = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
      const before = answered
      let position = 0
      while (position + SIZE_BYTES <= bytes.length) {
        const end = position + SIZE_BYTES + bytes.readInt32BE(position)
        if (end > bytes.length) break
        const error = bytes.readInt16BE(position + errorOffset)
        if (error !== 0) {
          fail(new Error(`Cannot produce frames: the broker returned error ${error}`))
          return
        }
        answered++
        position = end
      }
      rest = bytes.subarray(position)
      if (performance.now() < endMs) send(answered - before)
      else if (answered === sent) finish()
    }
    const onClose = (): void => fail(new Error('Cannot produce frames: the broker closed the connection'))
    const finish = (): void => {
      socket.off('data', onData).off('close', onClose)
      resolve(answered)
    }
    const fail = (error: Error): void => {
      socket.off('data', onData).off('close', onClose)
      reject(error)
    }
    socket.on('data', onData).on('close', onClose)
    send(inFlightMax)
  })
}
