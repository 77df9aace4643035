/**
 * `millrace start --probe-port`: the health routes of all brokers of this command, on one port with plain HTTP. A kubelet asks one
 * port and has no client certificate. The responses hold only a status, because the reasons name topics.
 */
import type { ProbeStatus } from '../../src/env/node/launch/parent-channel.ts'
import type { Broker } from '../../src/index.ts'
import { parseWhole } from '../arguments.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { serveStatus } from '../status-server.ts'
import type { Page, StatusServer } from '../status-server.ts'

/** Longer than any sensible timeout of a probe, so that the prober decides when a broker hangs. */
const IDLE_MS = 120_000

export function parseProbePort(text: string): number {
  return parseWhole(text, 1, 65_535)
}

/** Kubernetes sets the variable to a URL if there is a Service named `millrace-probe`. */
export function probePortOf({ MILLRACE_PROBE_PORT: text = '' }: Context['environment']): number | undefined {
  if (text === '' || text.startsWith('tcp://')) return undefined
  try {
    return parseProbePort(text)
  } catch (cause) {
    throw new CommandError(EXIT.usage, `Cannot use MILLRACE_PROBE_PORT: ${(cause as Error).message}`, null, {
      cause,
    })
  }
}

export class Probes {
  /** The status of each broker; null for one whose process is down. It stays pending while a process hangs. */
  ask: () => Promise<readonly (ProbeStatus | null)[]> = () => Promise.resolve([statusOf(null)])

  /** @throws {CommandError} If the address cannot be bound. */
  async serve(host: string, port: number): Promise<StatusServer> {
    const page = (state: string, holds: (all: readonly (ProbeStatus | null)[]) => boolean) => {
      return async (): Promise<Page> =>
        holds(await this.ask()) ? [200, `${state}\n`] : [503, `not ${state}\n`]
    }
    const pages = new Map([
      // The supervisor restarts a process that has crashed, so the others need no restart.
      ['/healthz', page('ok', (all) => all.some((status) => status !== null))],
      ['/readyz', page('ready', (all) => all.every((status) => status?.isReady === true))],
      ['/syncz', page('in sync', (all) => all.every((status) => status?.isInSync === true))],
    ])
    try {
      return await serveStatus({ host, port }, pages, IDLE_MS)
    } catch (cause) {
      const message = `Cannot serve probes on ${host}:${port}: ${(cause as Error).message}`
      throw new CommandError(EXIT.failed, message, 'Choose another --probe-port', { cause })
    }
  }
}

/** @param broker - Null while it starts. */
export function statusOf(broker: Broker | null): ProbeStatus {
  const isReady = broker?.unreadiness().length === 0
  return { isReady, isInSync: isReady && broker.replicasBehind() === null && broker.awaitedVote() === null }
}
