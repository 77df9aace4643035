/**
 * ListJobs, CancelJob and ChangeJobs (API keys 1070 to 1072, Millrace's own): the unfinished records of a share group in one partition. The
 * partition's leader serves them.
 */
import { OWN_TAG_FIRST } from '../schema/check.ts'
import { array, bytes, int16, int32, int64, int8, message, string, struct } from '../schema/fields.ts'

/** The values of `state`, and the bits of `states`. `failed`: it waits to be dead-lettered. */
export const JOB_STATES = { waiting: 1, delayed: 2, running: 4, failed: 8 } as const
/** Jobs in one response. */
export const LISTED_JOBS_MAX = 1000
/** Jobs in one ChangeJobs request. */
export const CHANGED_JOBS_MAX = 1000
/** The values of `action`. */
export const JOB_ACTIONS = { cancel: 0, move: 1 } as const
/** A listed key or value is truncated to this size. */
export const JOB_PREVIEW_BYTES = 1024

const VERSION_0 = { versions: '0', flexible: '0+' } as const
const queuePartition = { groupId: string(), topicName: string(), partition: int32() }
const outcome = { errorCode: int16(), errorMessage: string({ nullable: '0+', fallback: null }) }

export const ListJobsRequest = message('ListJobsRequest', VERSION_0, {
  ...queuePartition,
  fromOffset: int64(),
  states: int8(),
  limit: int32(),
})

export const ListJobsResponse = message('ListJobsResponse', VERSION_0, {
  ...outcome,
  nextOffset: int64({ fallback: -1 }), // where the next page begins, even after an empty one; -1 at the end
  jobs: array(
    struct({
      offset: int64(),
      state: int8(),
      deliveryCount: int16(),
      dueMs: int64(), // wall clock; 0 unless it is delayed
      memberId: string(), // empty unless it is running
      timestamp: int64(),
      key: bytes({ nullable: '0+' }),
      value: bytes({ nullable: '0+' }),
      valueBytes: int32(), // before truncation
      id: bytes({ tag: OWN_TAG_FIRST }), // the ID for deduplication; empty if it has none
      error: string({ tag: OWN_TAG_FIRST + 1 }), // why the last attempt failed; empty if that is unknown
    }),
  ),
})

export const CancelJobRequest = message('CancelJobRequest', VERSION_0, { ...queuePartition, offset: int64() })

export const CancelJobResponse = message('CancelJobResponse', VERSION_0, outcome)

/** Needs `millrace.version` 6. */
export const ChangeJobsRequest = message('ChangeJobsRequest', VERSION_0, {
  ...queuePartition,
  action: int8(),
  dueMs: int64(), // for a move: wall clock; 0 is now
  offsets: array(int64()),
})

export const ChangeJobsResponse = message('ChangeJobsResponse', VERSION_0, {
  ...outcome,
  results: array(struct(outcome)), // one for each offset; none after an error
})
