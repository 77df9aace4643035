/** Computes a group's new offsets. A target outside a log is clamped to the log's nearest end. */
import type { Client, TopicPartition } from '../../browser.ts'
import { READ } from '../session/session.ts'
import { parseInteger, parseTime } from '../ui/input.ts'
import { partitionKey, positionOf, type GroupPartition } from './group-lag.ts'
import { findNextRecords } from './next-records.ts'

export type ResetKind = 'earliest' | 'latest' | 'time' | 'offset' | 'shift' | 'skip'

export interface PlannedReset extends TopicPartition {
  readonly committed: number | null
  readonly offset: number
  readonly lag: number
}

/** @param argument - The time, offset or shift as typed. A shift leaves out partitions without a committed offset. */
export async function planReset(
  client: Client,
  partitions: readonly GroupPartition[],
  kind: ResetKind,
  argument: string,
): Promise<PlannedReset[]> {
  const targets = await targetsOf(client, partitions, kind, argument)
  return partitions.flatMap(({ topic, partition, committed, startOffset, endOffset }, index) => {
    if (startOffset === null || endOffset === null)
      throw new Error(`Cannot read the offsets of ${topic}-${partition}: its leader does not respond`)
    const target = targets[index] ?? null
    if (target === null) return []
    const offset = Math.min(Math.max(target, startOffset), endOffset)
    return [{ topic, partition, committed, offset, lag: endOffset - offset }]
  })
}

async function targetsOf(
  client: Client,
  partitions: readonly GroupPartition[],
  kind: ResetKind,
  argument: string,
): Promise<(number | null)[]> {
  switch (kind) {
    case 'earliest':
      return partitions.map(() => 0)
    case 'latest':
      return partitions.map(() => Infinity)
    case 'offset':
      return partitions.map(() => parseInteger('the offset', argument))
    case 'shift': {
      const shift = parseInteger('the shift', argument, -Infinity)
      return partitions.map(({ committed }) => (committed === null ? null : committed + shift))
    }
    case 'skip': {
      const next = await findNextRecords(client, partitions, AbortSignal.timeout(2 * READ.timeoutMs))
      // The record at which a group stopped may be deleted. The next one is then not at fault.
      return partitions.map((one) =>
        (one.committed ?? Infinity) < positionOf(one)
          ? positionOf(one)
          : (next.get(partitionKey(one))?.offset ?? Infinity) + 1,
      )
    }
    case 'time': {
      const at = { timestamp: parseTime(argument) }
      const found = await client.admin().listOffsets(
        partitions.map(({ topic, partition }) => ({ topic, partition, at })),
        READ,
      )
      return found.map(({ offset }) => offset ?? Infinity)
    }
  }
}
