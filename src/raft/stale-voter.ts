/**
 * Detects that the only voter of a single-voter quorum has lost committed records (docs/development/faults.md M10). A sole voter
 * that was restored from an old copy, or lost its disk, still elects itself. An observer that holds more records reports this in
 * its fetch. The voter then stops, and a marker file keeps it from starting with that log again: each start would add records,
 * until the observers could no longer tell the two logs apart.
 */
import type { FileSystem } from '../env/index.ts'
import { readWhole, writeAtomically } from '../log/fs/atomic-file.ts'
import { QuorumError } from './metadata-quorum.ts'

/** The name of the marker file in the metadata log's directory. The file holds the error message. */
export const STALE_MARKER = 'stale-metadata'

export function staleVoterError(observerId: number): QuorumError {
  return new QuorumError(
    'QUORUM_LEADER_LOST_LOG',
    `Cannot lead the metadata quorum: this node is its only voter, and node ${observerId} has committed metadata that it lacks, so its data directory is an old copy or was replaced`,
  )
}

/** The error for a leader whose log lacks what a sole voter wrote here. @param isOwn - Whether this node was that sole voter. */
export function foreignLeaderError(leaderId: number, voterId: number, isOwn: boolean): QuorumError {
  const message = `Cannot follow node ${leaderId}: the local metadata belongs to a cluster whose only voter was node ${voterId}, and the leader's log does not contain it`
  return new QuorumError(isOwn ? 'QUORUM_FOREIGN_LOG' : 'QUORUM_LEADER_LOST_LOG', message)
}

export function writeStaleMarker(files: FileSystem, directory: string, error: QuorumError): Promise<void> {
  return writeAtomically(files, directory, STALE_MARKER, new TextEncoder().encode(error.message))
}

/** @throws {QuorumError} `QUORUM_LEADER_LOST_LOG` if an earlier start found this log stale. */
export async function checkNotStale(files: FileSystem, directory: string): Promise<void> {
  const content = await readWhole(files, `${directory}/${STALE_MARKER}`)
  if (content !== null) throw new QuorumError('QUORUM_LEADER_LOST_LOG', new TextDecoder().decode(content))
}
