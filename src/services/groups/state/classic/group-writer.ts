/** Writes a classic group to the log of its shard, and reports the outcome. */
import type { ErrorName } from '../../../../protocol/errors.ts'
import { CoordinatorFailure } from '../../../../coordinator/shard-context.ts'
import type { GroupContext } from '../group-context.ts'
import { groupRecord, groupRecordValue, type GroupSnapshot } from './group-record.ts'

/**
 * Writes the group with its current state.
 *
 * @param done - Called once, never within this call: with null when the record is committed, or with the
 *   error for the waiting requests if the commit cannot be confirmed. The group may be closed before `done` runs, even
 *   within this call, since a write detects a loss of leadership.
 */
export function writeGroup(
  context: GroupContext,
  groupId: string,
  snapshot: GroupSnapshot,
  done: (error: ErrorName | null) => void,
): void {
  void context.write([groupRecord(groupId, groupRecordValue(snapshot))]).then(
    () => done(null),
    (failure: unknown) => {
      const error = failure instanceof CoordinatorFailure ? failure.error : 'UNKNOWN_SERVER_ERROR'
      const cause = failure instanceof Error ? failure.message : String(failure)
      context.logger.warn('Cannot write group metadata', {
        event: 'group.write_failed',
        groupId,
        error,
        cause,
      })
      done(error)
    },
  )
}
