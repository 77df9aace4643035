/** Runs one instance of a mirror until the signal aborts. It stands by while another instance is active. */
import { ClientError } from '../client/client-error.ts'
import { CoordinationError } from '../client/keys/coordination-error.ts'
import { ActiveMirror, type RunOptions } from './active-mirror.ts'
import { whileActive } from './locks.ts'
import type { Sides } from './side.ts'

const RETRY_MS = 1000

/** @throws {ClientError} If the target refuses the lock. An outage of either cluster is retried until it ends. */
export async function runMirror(sides: Sides, options: RunOptions): Promise<void> {
  const { target, signal } = sides
  const isStopped = (): boolean => signal.aborted
  while (!isStopped()) {
    try {
      await whileActive(sides, options.instance, (held) =>
        new ActiveMirror({ ...sides, signal: held }, options).run(),
      )
    } catch (error) {
      if (isStopped()) return
      const mayPass =
        error instanceof CoordinationError ||
        (error instanceof ClientError && (error.retriable || error.code === 'CLIENT_ABORTED'))
      if (!mayPass) throw error
      target.cluster.ports.logger.warn('Cannot hold the lock of the mirror; retrying', {
        event: 'mirror.lock_failed',
        error,
      })
    } finally {
      options.onStatus(null)
    }
    // The pause rejects only on abort, which the loop condition handles.
    await target.pause(RETRY_MS, signal).catch(() => undefined)
  }
}
