/** How a worker tells operators that it holds a job only to keep its key taken. */

/** The reason in the renewals of such a job. Lists of jobs show it as the running job's error, and health looks for it. */
export const KEY_HELD = 'The handler was aborted and still runs, so its key stays taken.'
