/**
 * The two files that identify the owner of stored data, in Kafka's text formats.
 *
 *   meta.properties, one per data directory       partition.metadata, one per log
 *     #                                             version: 0
 *     cluster.id=<22 characters>                    topic_id: <22 characters>
 *     directory.id=<22 characters>
 *     node.id=1
 *     version=1
 *
 * `version` is 2 while the directory may need a journal replay. Kafka and older releases reject that version.
 *
 * The files let startup reject the data directory of another node or cluster (docs/development/faults.md ST-14), and
 * distinguish a log from that of an earlier topic with the same name (RP-21). Control plane.
 */
import { isUuidText } from '../../bytes/uuid.ts'

export interface MetaProperties {
  /** Null until the node has joined a cluster. */
  readonly clusterId: string | null
  readonly nodeId: number
  readonly directoryId: string
  /** Whether the directory may need a journal replay. Default: false. */
  readonly usesJournal?: boolean
}

export function formatMetaProperties({
  clusterId,
  nodeId,
  directoryId,
  usesJournal,
}: MetaProperties): Uint8Array {
  const lines = [
    '#',
    ...(clusterId === null ? [] : [`cluster.id=${clusterId}`]),
    `directory.id=${directoryId}`,
    `node.id=${nodeId}`,
    usesJournal === true ? 'version=2' : 'version=1',
    '',
  ]
  return new TextEncoder().encode(lines.join('\n'))
}

/**
 * @returns Null when a key is missing, malformed, or of another version. `directory.id` is optional, because Kafka before 3.7
 * does not write it.
 */
export function parseMetaProperties(
  content: Uint8Array,
): { clusterId: string | null; nodeId: number; directoryId: string | null; usesJournal?: true } | null {
  const values = parsePairs(content, /^\s*([^#!=:\s]+)\s*[=:]\s*(.*?)\s*$/)
  const nodeIdText = values.get('node.id') ?? ''
  const directoryId = values.get('directory.id') ?? null
  const version = values.get('version')
  if ((version !== '1' && version !== '2') || !/^\d{1,10}$/.test(nodeIdText)) return null
  if (directoryId !== null && !isUuidText(directoryId)) return null
  const meta = { clusterId: values.get('cluster.id') ?? null, nodeId: Number(nodeIdText), directoryId }
  return version === '2' ? { ...meta, usesJournal: true } : meta
}

export function formatPartitionMetadata(topicId: string): Uint8Array {
  return new TextEncoder().encode(`version: 0\ntopic_id: ${topicId}`)
}

/** @returns The topic id, or null if the content is malformed. */
export function parsePartitionMetadata(content: Uint8Array): string | null {
  const values = parsePairs(content, /^([a-z_]+): (\S+)$/)
  const topicId = values.get('topic_id') ?? ''
  return values.get('version') === '0' && isUuidText(topicId) ? topicId : null
}

function parsePairs(content: Uint8Array, line: RegExp): Map<string, string> {
  const values = new Map<string, string>()
  for (const text of new TextDecoder().decode(content).split(/\r?\n/)) {
    const match = line.exec(text)
    // Unescape the characters that Java's properties format escapes. Generated IDs never contain them, but a user-chosen cluster ID may.
    if (match !== null) values.set(match[1]!, match[2]!.replaceAll(/\\([=:#!\\ ])/g, '$1'))
  }
  return values
}
