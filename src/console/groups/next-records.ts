/** Finds the record that a group's consumer gets next. */
import type { Client, ConsumerRecord } from '../../browser.ts'
import { peek } from '../records/peek.ts'
import { partitionKey, positionOf, type GroupPartition } from './group-lag.ts'

export type NextRecord = Pick<ConsumerRecord, 'offset' | 'timestamp'>

/**
 * Passes over aborted records, which most consumers never get. Only if no committed record is left, it returns one that is aborted
 * or pending.
 *
 * @returns The records by `partitionKey`.
 */
export async function findNextRecords(
  client: Client,
  partitions: readonly GroupPartition[],
  signal: AbortSignal,
): Promise<Map<string, NextRecord & { readonly isCommitted: boolean }>> {
  const found = new Map<string, NextRecord & { readonly isCommitted: boolean }>()
  for (const isolation of ['read_committed', 'read_uncommitted'] as const) {
    const positions = partitions
      .filter((one) => !found.has(partitionKey(one)))
      .map((one) => ({ topic: one.topic, partition: one.partition, from: positionOf(one) }))
    await peek(client, positions, { isolation, signal }, (batch) => {
      const { offset, timestamp } = batch.records[0]!
      found.set(partitionKey(batch), { offset, timestamp, isCommitted: isolation === 'read_committed' })
      return null
    })
  }
  return found
}
