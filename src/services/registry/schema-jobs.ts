/** Runs the registry's jobs one at a time on a worker thread. Without one, as in the simulator, they run on the event loop. */
import { loadModule } from '../../base/module-loads.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { invalidSchema, type RunJob } from './state/candidate.ts'
import type { Env } from '../../env/index.ts'
import { WorkerLimitError, WorkerStarvedError } from '../../env/worker.ts'
import { RegistryError } from '../../schemas/core/registry-error.ts'
import type { JobOutcome, JobResults, SchemaJob } from '../../schemas/schema-job.ts'

const WORKER_RETRY_MS = 60_000

export class SchemaJobs {
  #workerRetryAtMs = -Infinity
  readonly #ports: Pick<Env, 'clock' | 'logger' | 'schemaWorker'>
  /** The queue has no limit of its own, because `RegistryServer` bounds the requests in progress. */
  readonly #queue = new SerialQueue(Infinity)

  constructor(ports: Pick<Env, 'clock' | 'logger' | 'schemaWorker'>) {
    this.#ports = ports
  }

  /**
   * Returns a function that runs the parsing and comparison jobs of one request.
   * @param deadlineMs - No job starts after this time, on the monotonic clock.
   * @param onSpent - Gets the duration of each job, in ms.
   */
  runner(deadlineMs: number, onSpent: (ms: number) => void): RunJob {
    const { clock } = this.#ports
    return <Job extends SchemaJob>(job: Job) =>
      this.#queue.run(async () => {
        const startMs = clock.monotonicMs()
        if (startMs >= deadlineMs)
          throw new RegistryError(
            'THROTTLED',
            'Cannot process the schema in time: the registry is busy. Retry later',
          )
        const outcome = await this.#run(job)
        onSpent(clock.monotonicMs() - startMs)
        if ('fault' in outcome) throw invalidSchema(outcome.fault)
        return outcome.result as JobResults[Job['kind']]
      })
  }

  async #run(job: SchemaJob): Promise<JobOutcome> {
    const { schemaWorker, logger, clock } = this.#ports
    if (schemaWorker !== undefined && clock.monotonicMs() >= this.#workerRetryAtMs) {
      try {
        return (await schemaWorker.run(job)) as JobOutcome
      } catch (error) {
        const work = job.kind === 'compare' ? 'comparing it with earlier versions' : 'parsing it'
        if (error instanceof WorkerLimitError)
          return { fault: `${work} ${error.message}; simplify its patterns and alternatives` }
        if (error instanceof WorkerStarvedError)
          throw new RegistryError(
            'THROTTLED',
            'Cannot process the schema in time: the broker is short of CPU time. Retry later',
          )
        // Fall back to the event loop. An application's bundler may have omitted the worker thread's module.
        this.#workerRetryAtMs = clock.monotonicMs() + WORKER_RETRY_MS
        logger.warn('Cannot use the worker thread; large schemas will delay other requests', {
          event: 'schemas.worker_failed',
          error: error as Error,
        })
      }
    }
    return (await loadModule(() => import('../../schemas/run-schema-job.ts'))).runSchemaJob(job)
  }
}
