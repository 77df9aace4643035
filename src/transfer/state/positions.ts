/** The committed offsets of consumer groups and the state of queues, as kinds of state. A group is one item. */
import { writeQueuePositions } from '../../client/admin/admin-queues.ts'
import type { AdminOptions } from '../../client/admin/admin-types.ts'
import { BackupClient } from '../../client/backup/backup-client.ts'
import type { Position } from '../../client/backup/read-group-positions.ts'
import type { Client } from '../../client/client.ts'
import { findDeliveryProblem, type QueueDelivery } from '../../protocol/messages/queue-delivery.ts'
import { requestsOf } from '../cluster-queries.ts'
import { count, InvalidField, list, object } from './fields.ts'
import type { StateKind } from './state-kind.ts'

const MARKS_MIB_MAX = 1
const RETRIES_MIB_MAX = 24

export interface GroupPositions {
  readonly groupId: string
  /** The position of a share group is its start offset: the first unfinished record. */
  readonly type: 'consumer' | 'share'
  readonly offsets: readonly Position[]
}

export const offsetKind: StateKind<GroupPositions> = {
  name: 'offsets',
  list: (client, options) => new BackupClient(client).readPositions('consumer', options),
  idOf: ({ groupId }) => groupId,
  digestOf: ({ offsets }) =>
    offsets
      .map((one) => JSON.stringify([one.topic, one.partition, one.offset, one.metadata, one.delivery]))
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
      await writeQueuePositions(requestsOf(client), groupId, offsets, options)
  },
}

export function writeGroup(client: Client, group: GroupPositions, options: AdminOptions): Promise<unknown> {
  return (group.type === 'share' ? queueKind : offsetKind).write(client, [group], options)
}

/** @throws {InvalidField} */
export function parseDelivery(value: unknown, at: string): QueueDelivery {
  const { ranges, spans, marks = '', retries = '' } = object(value, at)
  const delivery = {
    ...numbers(value, at, ['nextOffset', 'deadLetteredCount']),
    ranges: list(ranges, `${at}.ranges`, (item, path) => ({
      ...numbers(item, path, ['startOffset', 'endOffset', 'state', 'deliveryCount', 'dueMs']),
      isSuspect: object(item, path)['isSuspect'] === true,
      isMoved: object(item, path)['isMoved'] === true,
    })),
    spans: list(spans, `${at}.spans`, (item, path) =>
      numbers(item, path, ['startOffset', 'endOffset', 'recordCount', 'dueMs', 'cutMs', 'cutOffset']),
    ),
    marks: parsePacked(marks, `${at}.marks`, MARKS_MIB_MAX),
    retries: parsePacked(retries, `${at}.retries`, RETRIES_MIB_MAX),
  }
  const problem = findDeliveryProblem(delivery)
  if (problem !== null) throw new InvalidField(`${at}, but ${problem}`, 'a delivery state')
  return delivery
}

/** Parses a queue's cancelled jobs or retries from the base64 of their packed form. The text may exceed the protocol's limit for strings. */
function parsePacked(value: unknown, at: string, mibMax: number): Uint8Array {
  const isText = typeof value === 'string' && value.length <= mibMax * 2 ** 20
  const bytes = Buffer.from(isText ? value : '', 'base64')
  if (bytes.toString('base64') !== value) throw new InvalidField(at, `at most ${mibMax} MiB of base64`)
  return new Uint8Array(bytes)
}

function numbers<const Name extends string>(
  value: unknown,
  at: string,
  names: readonly Name[],
): Record<Name, number> {
  const fields = object(value, at)
  return Object.fromEntries(names.map((name) => [name, count(fields[name], `${at}.${name}`)])) as Record<
    Name,
    number
  >
}
