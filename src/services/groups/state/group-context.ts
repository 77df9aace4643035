/** The shard context of the group coordinator. */
import type { GroupConfig } from '../../../coordinator/group-config.ts'
import type { CoordinatorRecord } from './records/coordinator-record.ts'
import type { ShardContext } from '../../../coordinator/shard-context.ts'

export interface Place {
  readonly topic: string
  readonly partition: number
}

export type GroupContext = ShardContext<CoordinatorRecord, GroupConfig> & {
  /** Returns the log start offsets of the partitions whose leaders respond. Never rejects. If omitted, none is known. */
  readonly findLogStarts?: (
    places: readonly Place[],
  ) => Promise<readonly (Place & { readonly offset: number })[]>
}
