/**
 * Reads the nodes' addresses and the feature level from the metadata log on disk, including uncommitted records. The metadata
 * image has them only after a leader is found.
 */
import { ByteReader } from '../../bytes/byte-reader.ts'
import { ZERO_UUID } from '../../bytes/uuid.ts'
import { MILLRACE_VERSION } from '../../metadata/features.ts'
import { decodeMetadataRecord } from '../../metadata/records.ts'
import { committedBatches } from '../../raft/log-reader.ts'
import type { OpenedMetadataLog } from '../../raft/metadata-log.ts'
import type { Endpoint, Voter } from '../../raft/voter-set.ts'
import { BrokerError } from '../broker-error.ts'

const READ_BYTES = 1024 * 1024
/** The types of Kafka's RegisterBrokerRecord and FeatureLevelRecord. Other records are not decoded, which would double the cost of the replay. */
const READ_TYPES: readonly number[] = [0, 12]

/** A node's stored endpoints. A node can have two entries: first as a voter, then as a broker. */
export interface StoredNode {
  readonly id: number
  readonly endpoints: readonly Endpoint[]
}

export interface StoredCluster {
  readonly nodes: readonly StoredNode[]
  /** The level of `millrace.version`; 0 for a new log. */
  readonly level: number
}

/** @throws {QuorumError | MetadataError} If the log is corrupt. */
export async function readStoredCluster(
  { log, snapshot }: OpenedMetadataLog,
  voters: readonly Voter[],
): Promise<StoredCluster> {
  let level = 0
  const brokers = new Map<number, StoredNode>()
  const read = (records: Iterable<Uint8Array>): void => {
    for (const bytes of records) {
      const frame = new ByteReader(bytes)
      frame.uvarint()
      const record = READ_TYPES.includes(frame.uvarint()) ? decodeMetadataRecord(bytes) : null
      if (record?.kind === 'registerBroker')
        brokers.set(record.brokerId, { id: record.brokerId, endpoints: record.endPoints })
      if (record?.kind === 'featureLevel' && record.name === MILLRACE_VERSION) level = record.featureLevel
    }
  }
  read(snapshot?.records ?? [])
  let offset = snapshot?.endOffset ?? log.logStartOffset
  while (offset < log.logEndOffset) {
    for (const batch of committedBatches(
      await log.read(offset, log.logEndOffset, READ_BYTES, true),
      offset,
    )) {
      read(batch.records)
      offset = batch.endOffset
    }
  }
  const nodes = [...voters, ...brokers.values()].flatMap(({ id, endpoints = [] }) =>
    endpoints.length === 0 ? [] : [{ id, endpoints }],
  )
  return { nodes, level }
}

/**
 * A node without `controller.quorum.voters` talks to no other. In a cluster's directory it would wait forever, or lead beside that cluster.
 * @throws {BrokerError} `BROKER_CLUSTER_UNCLEAR`
 */
export async function checkStandalone(
  opened: OpenedMetadataLog,
  voters: readonly Voter[],
  nodeId: number,
): Promise<void> {
  const isSoleVoter = voters.every(({ id, directoryId }) => id === nodeId && directoryId === ZERO_UUID)
  // A quorum that never had a second voter stores no voter set. Its other brokers have never stood for election.
  const hasStood = [opened.state.leaderId, opened.state.votedId].includes(nodeId)
  const isAlone = async (): Promise<boolean> =>
    (await readStoredCluster(opened, voters)).nodes.every(({ id }) => id === nodeId)
  if (isSoleVoter && (hasStood || (await isAlone()))) return
  throw new BrokerError(
    'BROKER_CLUSTER_UNCLEAR',
    `Cannot start a standalone broker from ${opened.directory}: it belongs to a cluster. Set controller.quorum.voters as on the cluster's other nodes, or to ${nodeId}@HOST:PORT if it never had any`,
  )
}
