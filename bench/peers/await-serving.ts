/** A system serves when a stream of three replicas can be created; before that, each attempt fails. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { ServerGroup } from './server-process.ts'

const SERVING_MS_MAX = 90_000
const RETRY_MS = 100

/** @throws {Error} If a server ended, or with the last attempt's error once it took too long. */
export async function awaitServing(
  servers: ServerGroup,
  createAndDelete: (name: string) => Promise<void>,
): Promise<void> {
  const endMs = performance.now() + SERVING_MS_MAX
  for (let attempt = 0; ; attempt++) {
    try {
      await createAndDelete(`serving-${attempt}`)
      return
    } catch (error) {
      servers.requireRunning()
      if (performance.now() > endMs) throw error
      await sleep(RETRY_MS)
    }
  }
}
