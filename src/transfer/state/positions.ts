/** The committed offsets of consumer groups and the state of queues, as kinds of state. A group is one item. */
import type { AdminOptions } from '../../client/admin/admin-types.ts'
import { BackupClient } from '../../client/backup/backup-client.ts'
import type { Client } from '../../client/client.ts'
import type { StateKind } from './state-kind.ts'

export interface SavedOffset {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly metadata: string
}

export interface GroupPositions {
  readonly groupId: string
  /** The position of a share group is its start offset: the first unfinished record. */
  readonly type: 'consumer' | 'share'
  readonly offsets: readonly SavedOffset[]
}

export const offsetKind: StateKind<GroupPositions> = {
  name: 'offsets',
  list: (client, options) => new BackupClient(client).readPositions('consumer', options),
  idOf: ({ groupId }) => groupId,
  digestOf: ({ offsets }) =>
    offsets
      .map((one) => JSON.stringify([one.topic, one.partition, one.offset, one.metadata]))
      .sort()
      .join(),
  subjectOf: ({ groupId }) => `group ${JSON.stringify(groupId)}`,
  async write(client, groups, options) {
    for (const { groupId, offsets } of groups)
      await client.admin().alterGroupOffsets(groupId, offsets, options)
  },
  backup: 'with its group',
  mirror: 'with the records',
}

export const queueKind: StateKind<GroupPositions> = {
  ...offsetKind,
  name: 'queues',
  list: (client, options) => new BackupClient(client).readPositions('share', options),
  async write(client, groups, options) {
    for (const { groupId, offsets } of groups)
      await client.admin().alterQueueOffsets(groupId, offsets, options)
  },
}

export function writeGroup(client: Client, group: GroupPositions, options: AdminOptions): Promise<unknown> {
  return (group.type === 'share' ? queueKind : offsetKind).write(client, [group], options)
}
