/** A schedule sends its job as it was at the call of `client.schedule()`, whatever the application changes later. */
import { copyArgument } from '../copy-argument.ts'
import { headerPairs } from '../producer/header-pairs.ts'
import { recordFault } from '../producer/record-checks.ts'
import type { ScheduledRecord } from './schedule-types.ts'

/** @throws {ClientError} `CLIENT_BAD_ARGUMENT`. */
export function copyJob(record: ScheduledRecord): ScheduledRecord {
  const fault = recordFault(record, null)
  if (fault !== null) throw fault
  // These may be getters of a class, which a spread leaves out.
  const { topic, partition, key, value = null, headers } = record
  const pairs = headers === undefined ? undefined : headerPairs(headers, topic)
  return copyArgument({ ...record, topic, partition, key, value, headers: pairs })
}
