/**
 * Keeps the process alive while a test awaits an in-process broker or client. Their timers and sockets do not keep it alive
 * (`NodeEnvOptions.isGuest`), so a broker that the test never closes ends with the process. Without this module, the process
 * could exit while the test still awaits a result.
 */
import { NodeClock, TIMER_MS_MAX } from '../env/node/node-clock.ts'

const clock = new NodeClock()
let waitingCount = 0
let release: () => void = () => undefined

/** Keeps the process alive until `work` has settled, and settles with the same result. */
export async function keepProcessAlive<T>(work: Promise<T>): Promise<T> {
  if (waitingCount++ === 0) release = clock.after(TIMER_MS_MAX, () => undefined)
  try {
    return await work
  } finally {
    if (--waitingCount === 0) release()
  }
}
