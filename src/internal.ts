/** The exports that the CLI needs beyond the public API. The package does not export this file, so anything here may change. */
export { isOffsetCondition } from './records/append-conditions.ts'
export { FILE_BUSY_HINT } from './env/files.ts'
export { BusyFiles } from './env/node/busy-files.ts'
