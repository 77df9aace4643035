/** The error of a job that has ended without a result. */
import { brandErrorClass } from '../../base/error-brand.ts'

/** `result()` rejects with this error if the job has ended without a result. */
export class JobError extends Error {
  static {
    brandErrorClass(this, 'JobError')
  }

  override readonly name = 'JobError'
  /**
   * - `failed`: it was rejected, or its last attempt failed.
   * - `cancelled`: it was cancelled.
   * - `completed`: its handler returned a result that could not be stored.
   * - `unknown`: it has ended, and has no outcome. For example, it expired, or its worker writes no outcomes.
   */
  readonly state: 'failed' | 'cancelled' | 'completed' | 'unknown'
  /** The cause alone, such as the handler's error, without the prefix that `message` adds. */
  readonly reason: string

  /** @hidden */
  constructor(attempted: string, state: JobError['state'], reason: string) {
    super(`${attempted}: ${state === 'failed' ? `it has failed: ${reason}` : reason}`)
    this.state = state
    this.reason = reason
  }
}
