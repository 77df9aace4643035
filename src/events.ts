/**
 * `millrace/events`: follows an event stream of the HTTP gateway, in a page or in Node.
 *
 * @module
 */
export { follow } from './env/browser/follow.ts'
export type { FollowOptions, StreamRecord, StreamReset } from './env/browser/follow.ts'
export type { JobOutcome } from './queue-model/job-outcome.ts'
