/** The type of the records of a queue's outcome topic. It has a file of its own, because `millrace/events` exports it to web pages. */

/** The value of a record in a job's `outcomeStream`, after `JSON.parse`. `R` is the job's result, and `P` its progress. */
export type JobOutcome<R = unknown, P = unknown> = {
  /**
   * The offset of the job. A higher one than that of the job that a page follows belongs to a replacement or a redrive. A replaced
   * job that was running still reports its own result.
   */
  readonly offset?: number
} & (
  | { readonly state: 'running'; readonly progress: P }
  | {
      readonly state: 'completed'
      readonly result?: R
      /** Why the result could not be stored. */
      readonly error?: string
    }
  | {
      readonly state: 'failed'
      /** With a token for keys: the message of a `RejectError`, or a fixed text. */
      readonly error: string
    }
  | { readonly state: 'cancelled' }
)
