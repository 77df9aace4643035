/**
 * Reads the nodes' addresses from the metadata log on disk, including uncommitted records. The metadata image has the addresses
 * only after a leader is found.
 */
import { ByteReader } from '../../bytes/byte-reader.ts'
import { decodeMetadataRecord } from '../../metadata/records.ts'
import { committedBatches } from '../../raft/log-reader.ts'
import type { OpenedMetadataLog } from '../../raft/metadata-log.ts'
import type { Endpoint, Voter } from '../../raft/voter-set.ts'

const READ_BYTES = 1024 * 1024
/** The record type of Kafka's RegisterBrokerRecord. Other records are not decoded, which would double the cost of the replay. */
const REGISTRATION_TYPE = 0

/** A node's stored endpoints. A node can have two entries: first as a voter, then as a broker. */
export interface StoredNode {
  readonly id: number
  readonly endpoints: readonly Endpoint[]
}

/** @throws {QuorumError | MetadataError} If the log is corrupt. */
export async function readStoredAddresses(
  { log, snapshot }: OpenedMetadataLog,
  voters: readonly Voter[],
): Promise<readonly StoredNode[]> {
  const brokers = new Map<number, StoredNode>()
  const read = (records: Iterable<Uint8Array>): void => {
    for (const bytes of records) {
      const frame = new ByteReader(bytes)
      frame.uvarint()
      const record = frame.uvarint() === REGISTRATION_TYPE ? decodeMetadataRecord(bytes) : null
      if (record?.kind === 'registerBroker')
        brokers.set(record.brokerId, { id: record.brokerId, endpoints: record.endPoints })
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
  return [...voters, ...brokers.values()].flatMap(({ id, endpoints = [] }) =>
    endpoints.length === 0 ? [] : [{ id, endpoints }],
  )
}
