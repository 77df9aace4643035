/** Locates the records worker's module, which the compiler and the bundles put beside this one. */
import { NodeWorker } from '../env/node/node-worker.ts'
import type { WorkerThread } from '../env/worker.ts'

export function recordsWorker(): WorkerThread {
  return new NodeWorker(() => {
    const here = import.meta.url
    const name = here.endsWith('.cjs') ? 'records-worker.cjs' : 'records-worker.js'
    return new URL(name, here)
  })
}
