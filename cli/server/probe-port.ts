/**
 * `millrace start --probe-port`: the health routes of all brokers of this command, on one port with plain HTTP. A kubelet probes
 * a single port and has no client certificate. Responses contain only a status, because the detailed reasons would reveal topic
 * names.
 */
import type { ProbeStatus } from '../../src/env/node/launch/parent-channel.ts'
import type { Broker } from '../../src/index.ts'
import { parseWhole } from '../arguments.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { serveStatus, type Page, type StatusServer } from '../status-server.ts'

/** The idle timeout of a probe connection. It exceeds any sensible probe timeout, so that the prober decides when a broker counts as hung. */
const IDLE_MS = 120_000

export function parseProbePort(text: string): number {
  return parseWhole(text, 1, 65_535)
}

/** Reads MILLRACE_PROBE_PORT. A `tcp://` value is ignored, because Kubernetes sets one if there is a Service named `millrace-probe`. */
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
  /** Returns the status of each broker, or null for a broker whose process is down. The promise stays pending while a process hangs. */
  ask: () => Promise<readonly (ProbeStatus | null)[]> = () => Promise.resolve([statusOf(null)])

  /** @throws {CommandError} If the address cannot be bound. */
  async serve(host: string, port: number): Promise<StatusServer> {
    const page = (state: string, holds: (all: readonly (ProbeStatus | null)[]) => boolean) => {
      return async (): Promise<Page> =>
        holds(await this.ask()) ? [200, `${state}\n`] : [503, `not ${state}\n`]
    }
    const pages = new Map([
      // `/healthz` passes while at least one broker process runs. The supervisor restarts a crashed process itself, so the whole
      // container need not be restarted.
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
