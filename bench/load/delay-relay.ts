/** Relays loopback ports with a delay, as a long link would. It limits neither the bandwidth nor the bytes in flight. */
import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import { LOOPBACK } from '../../src/env/node/launch/free-ports.ts'
import type { WorkloadContext } from '../workload.ts'

/** @returns The relay's port for each of `ports`. */
export function startDelayRelays(
  context: Pick<WorkloadContext, 'onClose'>,
  ports: readonly number[],
  roundTripMs: number,
): Promise<number[]> {
  return Promise.all(
    ports.map(async (port) => {
      const server = createServer({ noDelay: true }, (outer) => {
        const inner = connect({ host: LOOPBACK, port, noDelay: true })
        relay(outer, inner, roundTripMs / 2)
        relay(inner, outer, roundTripMs / 2)
      })
      context.onClose(() => void server.close())
      await once(server.listen(0, LOOPBACK), 'listening')
      return (server.address() as AddressInfo).port
    }),
  )
}

function relay(from: Socket, to: Socket, delayMs: number): void {
  from.on('data', (bytes) => setTimeout(() => to.write(bytes), delayMs))
  from.on('close', () => setTimeout(() => to.destroy(), delayMs))
  from.on('error', () => undefined) // `close` follows.
}
