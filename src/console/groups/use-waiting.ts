/** Polls where a group is stuck: the next record of each lagging partition, and the open transactions in those partitions. */
import { useQuery } from '@tanstack/react-query'
import type { Admin, Client, ProducerDescription } from '../../browser.ts'
import { peek } from '../records/peek.ts'
import { onTopic } from '../session/permissions.ts'
import { READ, useSession } from '../session/session.ts'
import { partitionKey, positionOf, type GroupPartition } from './group-lag.ts'
import { findNextRecords, type NextRecord } from './next-records.ts'

interface KnownRecord extends NextRecord {
  /** The group's position when the record was looked up. */
  readonly position: number
  readonly isCommitted: boolean
}

export interface OpenTransaction extends ProducerDescription {
  readonly transactionStartOffset: number
  /** Null if no coordinator reports it, or if the user may not describe it. */
  readonly transactionalId: string | null
  readonly startTimestamp: number | null
  /** Whether this transaction blocks the group: a `read_committed` group cannot read on until the transaction ends. */
  readonly isBlocking: boolean
}

export interface Waiting {
  /** By `partitionKey`. */
  readonly nextRecords: ReadonlyMap<string, KnownRecord>
  readonly transactions: readonly OpenTransaction[]
}

/** The maximum number of partitions to inspect. Each costs a fetch of one batch whenever its offset has moved. */
const PARTITIONS_MAX = 100
const POLL_MS = 5000

export function useWaiting(
  groupId: string,
  partitions: readonly GroupPartition[],
): { data: Waiting | undefined; error: Error | null } {
  const { client, admin, queries } = useSession()
  const queryKey = ['waiting', groupId]
  return useQuery({
    queryKey,
    refetchInterval: POLL_MS,
    gcTime: 0,
    queryFn: async ({ signal }): Promise<Waiting> => {
      const lagging = (
        await readable(
          admin,
          partitions.filter(({ lag }) => (lag ?? 0) > 0),
        )
      )
        .sort((a, b) => b.lag! - a.lag!)
        .slice(0, PARTITIONS_MAX)
      const nextRecords = await readNextRecords(
        client,
        lagging,
        queries.getQueryData<Waiting>(queryKey),
        signal,
      )
      return { nextRecords, transactions: await readTransactions(client, lagging, signal) }
    },
  })
}

/** Keeps only the partitions that the user may read. Checking first avoids denied requests in the audit log. */
async function readable(admin: Admin, partitions: GroupPartition[]): Promise<GroupPartition[]> {
  if (partitions.length === 0) return []
  const topics = [...new Set(partitions.map(({ topic }) => topic))]
  const allowed = await admin.checkPermissions(
    topics.map((topic) => onTopic('READ', topic)),
    READ,
  )
  return partitions.filter(({ topic }) => allowed[topics.indexOf(topic)])
}

async function readNextRecords(
  client: Client,
  partitions: readonly GroupPartition[],
  previous: Waiting | undefined,
  signal: AbortSignal,
): Promise<Map<string, KnownRecord>> {
  const found = new Map<string, KnownRecord>()
  const moved = new Map<string, GroupPartition>()
  for (const one of partitions) {
    const known = previous?.nextRecords.get(partitionKey(one))
    if (known?.position === positionOf(one) && known.isCommitted) found.set(partitionKey(one), known)
    else moved.set(partitionKey(one), one)
  }
  for (const [key, record] of await findNextRecords(client, [...moved.values()], signal))
    found.set(key, { ...record, position: positionOf(moved.get(key)!) })
  return found
}

async function readTransactions(
  client: Client,
  partitions: readonly GroupPartition[],
  signal: AbortSignal,
): Promise<OpenTransaction[]> {
  if (partitions.length === 0) return []
  const admin = client.admin()
  const producers = await admin.describeProducers(
    partitions.map(({ topic, partition }) => ({ topic, partition })),
    READ,
  )
  const open = producers.flatMap(({ transactionStartOffset, ...rest }) =>
    transactionStartOffset === null ? [] : [{ ...rest, transactionStartOffset }],
  )
  if (open.length === 0) return []
  const listed = await admin.listTransactions({
    ...READ,
    producerIds: open.map(({ producerId }) => producerId),
    onIncomplete: () => undefined, // A transaction is also shown without its ID.
  })
  const described = await admin.describeTransactions(
    listed.map(({ transactionalId }) => transactionalId),
    READ,
  )

  // Check whether the group has any readable record left in each partition with an open transaction. Its lag does not show that:
  // the offsets before the transaction may hold only markers and aborted records, which a group never commits past.
  const affected = partitions.filter((one) =>
    open.some((producer) => partitionKey(producer) === partitionKey(one)),
  )
  const blocked = new Map(affected.map((one) => [partitionKey(one), positionOf(one)]))
  const positions = affected.map((one) => ({
    topic: one.topic,
    partition: one.partition,
    from: positionOf(one),
  }))
  await peek(client, positions, { isolation: 'read_committed', signal }, (batch) => {
    blocked.delete(partitionKey(batch))
    return null
  })
  return open.map((producer) => {
    const { transactionalId = null, startTimestamp = null } =
      described.find(({ producerId }) => producerId === producer.producerId) ?? {}
    const key = partitionKey(producer)
    const isFirst = !open.some(
      (other) =>
        partitionKey(other) === key && other.transactionStartOffset < producer.transactionStartOffset,
    )
    // A group that has committed an offset inside the transaction reads uncommitted records, and so is not blocked.
    const isBlocking = isFirst && (blocked.get(key) ?? Infinity) <= producer.transactionStartOffset
    return { ...producer, transactionalId, startTimestamp, isBlocking }
  })
}
