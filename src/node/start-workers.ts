/** Locates the modules of a broker's worker threads, which the compiler and the bundles put beside this one. */
import { NodeWorker } from '../env/node/node-worker.ts'
import { siblingUrl } from '../env/node/sibling-url.ts'
import type { WorkerThread } from '../env/worker.ts'

/** The limits for one job of the schema worker. A schema of the largest size takes well under a second. */
const SCHEMA_JOB_LIMITS = { cpuMs: 5000, timeoutMs: 20_000, heapMiB: 512 }

export function recordsWorker(): WorkerThread {
  return new NodeWorker(() => locate('records-worker'))
}

export function schemaWorker(): WorkerThread {
  return new NodeWorker(() => locate('schema-worker'), SCHEMA_JOB_LIMITS)
}

function locate(module: string): URL {
  const here = import.meta.url
  const name = here.endsWith('.cjs') ? `${module}.cjs` : `${module}.js`
  return siblingUrl(name, here)
}
