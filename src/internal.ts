/** What the command needs beyond the public surface. The package does not export this file, so anything here may change. */
export { isOffsetCondition } from './records/append-conditions.ts'
