/** Sends one small pre-encoded produce request over and over, on a connection for each partition, for a time. */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { patternedBytes } from '../core/pattern.ts'
import type { Outcome } from './generator.ts'
import { timed } from '../usage.ts'
import { sendWindowed } from './frame-load.ts'
import { produceFrame, recordBatch } from './frames.ts'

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
        const count = await sendWindowed(socket, [request], topic, Infinity, inFlightMax, durationMs)
        records += count
      }
      const cost = await timed(() => Promise.all(sockets.map(send)))
      return { ...cost, records, bytes: records * recordBytes, latency: null }
    },
  }
}
