/** The result of `backup` and `restore`: one row per topic, and a line of totals. */
import { counted, humanBytes } from '../terminal/format.ts'
import type { Column } from '../terminal/output.ts'
import { total, type SavedTopic } from '../../src/transfer/backup/manifest.ts'

export const TOPIC_COLUMNS: readonly Column<SavedTopic>[] = [
  { name: 'topic', title: 'TOPIC', value: ({ name }) => name },
  { name: 'partitions', title: 'PARTITIONS', value: ({ partitions }) => partitions.length },
  { name: 'records', title: 'RECORDS', value: (topic) => total([topic], 'recordCount') },
  { name: 'fileBytes', title: 'SIZE', value: (topic) => total([topic], 'fileBytes'), unit: 'bytes' },
  { name: 'missedOffsets', title: 'MISSED', value: (topic) => total([topic], 'missedCount') },
]

export function totalsText(topics: readonly SavedTopic[], groupCount: number): string {
  const records = counted(total(topics, 'recordCount'), 'record')
  const size = humanBytes(total(topics, 'fileBytes'))
  return `${counted(topics.length, 'topic')}, ${records} (${size}) and ${counted(groupCount, 'group')}`
}
