/**
 * Detects that a NAT or a firewall has silently dropped an idle connection. Without this check, the client would notice
 * only at the request timeout.
 *
 * A late response proves nothing, because some requests take long. So the check has three steps:
 * 1. After an idle period, send a ping (an ApiVersions request) just ahead of the first request. The request does not
 *    wait for the ping, so no round trip is added. A live broker responds to the ping at once.
 * 2. If the ping gets no response, open a new connection to the same address.
 * 3. If the broker responds on the new connection but still not to the ping, close the old connection.
 *
 * If the broker hangs or is slow on both connections, the old connection stays open.
 */
import type { Clock } from '../../env/index.ts'
import type { ClientChannel } from '../../rpc/client-channel.ts'
import { pause } from '../abortable-waits.ts'

/**
 * A connection counts as idle after this many ms without a request in flight. A ping is sent only after such an idle
 * period, so a connection sends at most ten pings a second.
 */
export const IDLE_MS = 100

/**
 * The minimum grace period before the old connection is closed, in ms. The period starts when the broker responds on
 * the new connection. It gives the ping's response time to arrive, because a broker that resumes after a stall may
 * serve the new connection first.
 */
const GRACE_MS_MIN = 1_000

interface IdleCheckPorts {
  readonly clock: Clock
  /** Aborted when the link closes. */
  readonly signal: AbortSignal
  ping(timeoutMs: number): Promise<unknown>
  /** Opens a new connection to the same address, and resolves if the broker responds on it. */
  probe(): Promise<void>
}

export class IdleCheck {
  readonly #channel: ClientChannel
  readonly #ports: IdleCheckPorts
  /** A token that identifies the ping in flight; null if there is none. */
  #ping: object | null = null
  #isProbing = false

  constructor(channel: ClientChannel, ports: IdleCheckPorts) {
    this.#channel = channel
    this.#ports = ports
  }

  /** Sends a ping ahead of the first request after an idle period. `timeoutMs` is that request's timeout. */
  beforeRequest(timeoutMs: number): void {
    if (this.#ping !== null) return // This call comes from sending the ping itself.
    this.#ping = {}
    // Ignore a failed ping. The request behind it fails too, and its caller reports the error.
    const ended = (): void => void (this.#ping = null)
    this.#ports.ping(timeoutMs).then(ended, ended)
  }

  /**
   * Called when a response is overdue. If a ping is pending, this method probes the broker on a new connection. If the
   * probe gets a response and the ping still gets none, the old connection is closed.
   */
  async onSilent(): Promise<void> {
    const ping = this.#ping
    if (ping === null || this.#isProbing) return
    const { clock, signal } = this.#ports
    const startMs = clock.monotonicMs()
    this.#isProbing = true
    try {
      await this.#ports.probe()
      await pause(clock, Math.max(GRACE_MS_MIN, clock.monotonicMs() - startMs), 'Cannot ping', signal)
      if (this.#ping === ping)
        this.#channel.close('the connection was dropped while it was idle, probably by a NAT or a firewall')
    } catch {
      // The probe failed: the broker is unreachable, or the link is closed. The next `onSilent` probes again, until the
      // request times out.
    } finally {
      this.#isProbing = false
    }
  }
}
