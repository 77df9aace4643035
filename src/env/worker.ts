/** The worker port: CPU-bound jobs that would stall the event loop. */

export interface WorkerThread {
  /**
   * Runs one job; the caller waits for it before it starts the next. Job and result are copied by structured clone.
   *
   * @throws {Error} If the thread cannot start or the job throws. The next job gets a new thread.
   */
  run(job: unknown): Promise<unknown>
}

/**
 * A job has exceeded the thread's time or memory, and was ended. The message is a phrase to append to a description of the job,
 * such as "takes more than 64 MiB".
 */
export class WorkerLimitError extends Error {
  override readonly name = 'WorkerLimitError'
}

/** A job timed out after getting too little CPU time either to finish or to exceed its CPU limit. The job itself may be valid. */
export class WorkerStarvedError extends Error {
  override readonly name = 'WorkerStarvedError'
}
