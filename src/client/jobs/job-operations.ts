/** The parts of `client.jobs()` that are loaded on first use. */
export { JobResults } from './job-results.ts'
export { runJobs } from './job-worker.ts'
export { cancelNamedJob, getJob } from './named-jobs.ts'
export type { NamedCall } from './named-jobs.ts'
export { setUpQueue } from './queue-setup.ts'
