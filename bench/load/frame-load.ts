/**
 * The cheapest load generator there can be: one produce request, encoded once, sent over and over on a TCP connection with
 * a fixed number unanswered. Beside the product's own client it shows which of the two ends is the limit.
 */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { patternedBytes } from '../core/pattern.ts'
import { timed, type LoadResult } from '../usage.ts'
import { produceFrame, recordBatch, SIZE_BYTES } from './frames.ts'

interface RequestWork {
  readonly recordBytes: number
  readonly records: number
  readonly inFlightMax: number
}

/** Where the error code of the only partition stands in an answer of Produce version 7, after the topic's name. */
const ERROR_CODE_OFFSET = SIZE_BYTES + 4 + 4 + 2 + 4 + 4

/** @param address - `host:port`. */
export async function frameLoad(address: string): Promise<{
  run(work: RequestWork & { readonly topic: string }): Promise<LoadResult>
}> {
  const [host, port] = address.split(':') as [string, string]
  const socket = connect(Number(port), host)
  socket.setNoDelay(true)
  await once(socket, 'connect')
  return {
    run: async ({ topic, recordBytes, records, inFlightMax }) => {
      const batch = recordBatch([patternedBytes(recordBytes)], Date.now())
      const request = produceFrame(topic, 0, batch)
      const cost = await timed(() => sendWindowed(socket, [request], topic, records, inFlightMax))
      const work = `${records} records of ${recordBytes} bytes, each delivered by itself`
      return { ...cost, records, bytes: records * recordBytes, work }
    },
  }
}

/**
 * Sends `requests` in turn, until `countMax` are sent or `durationMs` has passed.
 *
 * @returns How many were sent, once the broker has acknowledged all of them.
 */
export function sendWindowed(
  socket: Socket,
  requests: readonly Buffer[],
  topic: string,
  countMax: number,
  inFlightMax: number,
  durationMs = Infinity,
): Promise<number> {
  const endMs = performance.now() + durationMs
  const errorOffset = ERROR_CODE_OFFSET + Buffer.byteLength(topic)
  // One write for many small requests costs far less than a write for each.
  const window = requests.length === 1 ? Buffer.concat(Array<Buffer>(inFlightMax).fill(requests[0]!)) : null
  return new Promise((resolve, reject) => {
    let count = countMax
    let sent = 0
    let answered = 0
    let rest: Buffer = Buffer.alloc(0)
    const send = (wanted: number): void => {
      const end = Math.min(sent + wanted, count)
      if (window !== null && end > sent) {
        socket.write(window.subarray(0, (end - sent) * requests[0]!.length))
        sent = end
      }
      socket.cork()
      for (; sent < end; sent++) socket.write(requests[sent % requests.length]!)
      socket.uncork()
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
      if (performance.now() >= endMs) count = sent
      if (answered === count) finish()
      else send(answered - before)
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
