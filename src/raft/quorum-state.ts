/**
 * The file `quorum-state` in the metadata log's directory, which stores this node's epoch and vote. An epoch is used
 * only after this file is durable, so a restart never reuses one (M1, M2).
 *
 *   {"leaderId":1,"leaderEpoch":7,"votedId":1,"votedDirectoryId":"…","data_version":1,"crc32c":"0a1b2c3d"}
 *
 * The fields are Kafka's, except `crc32c`: the hex checksum of the JSON of the other fields. A file with a wrong
 * checksum is rejected, because an older epoch must not be mistaken for the latest (M10).
 */
import { crc32c } from '../bytes/crc32c.ts'
import { ZERO_UUID } from '../bytes/uuid.ts'
import type { FileSystem } from '../env/index.ts'
import { readWhole, writeAtomically } from '../log/fs/atomic-file.ts'
import { QuorumError } from './metadata-quorum.ts'

export interface QuorumState {
  /** The leader of `leaderEpoch`, or -1 if unknown. */
  readonly leaderId: number
  readonly leaderEpoch: number
  /** The node that this one voted for in `leaderEpoch`, or -1. */
  readonly votedId: number
  readonly votedDirectoryId: string
}

/** The state of a node that has never seen an epoch. */
export const NO_STATE: QuorumState = {
  leaderId: -1,
  leaderEpoch: 0,
  votedId: -1,
  votedDirectoryId: ZERO_UUID,
}

export const QUORUM_STATE_FILE = 'quorum-state'

const DATA_VERSION = 1

/** @returns The state, or null when the file does not exist. @throws {QuorumError} `QUORUM_STATE_CORRUPT`. */
export async function readQuorumState(files: FileSystem, directory: string): Promise<QuorumState | null> {
  const path = `${directory}/${QUORUM_STATE_FILE}`
  const bytes = await readWhole(files, path)
  return bytes === null ? null : parseQuorumState(new TextDecoder().decode(bytes), path)
}

/** @throws {FileError} The epoch must then not be used. */
export async function writeQuorumState(
  files: FileSystem,
  directory: string,
  state: QuorumState,
): Promise<void> {
  const bytes = new TextEncoder().encode(formatQuorumState(state))
  await writeAtomically(files, directory, QUORUM_STATE_FILE, bytes)
}

export function formatQuorumState(state: QuorumState): string {
  const fields = {
    leaderId: state.leaderId,
    leaderEpoch: state.leaderEpoch,
    votedId: state.votedId,
    votedDirectoryId: state.votedDirectoryId,
    data_version: DATA_VERSION,
  }
  return `${JSON.stringify({ ...fields, crc32c: checksum(fields) })}\n`
}

/** @throws {QuorumError} `QUORUM_STATE_CORRUPT`. */
export function parseQuorumState(text: string, path: string): QuorumState {
  let parsed: unknown
  try {
    parsed = JSON.parse(text)
  } catch (error) {
    throw corrupt(path, 'it is not JSON', error)
  }
  if (typeof parsed !== 'object' || parsed === null) throw corrupt(path, 'it is not an object')
  const { crc32c: found, ...fields } = parsed as Record<string, unknown>
  const expected = checksum(fields)
  if (found !== expected) throw corrupt(path, `checksum is ${JSON.stringify(found)}, expected ${expected}`)
  if (fields['data_version'] !== DATA_VERSION) {
    throw corrupt(path, `data_version is ${JSON.stringify(fields['data_version'])}, expected ${DATA_VERSION}`)
  }
  const integer = (name: string): number => {
    const value = fields[name]
    if (!Number.isInteger(value) || (value as number) < -1)
      throw corrupt(path, `${name} must be an integer of at least -1`)
    return value as number
  }
  const votedDirectoryId = fields['votedDirectoryId']
  return {
    leaderId: integer('leaderId'),
    leaderEpoch: integer('leaderEpoch'),
    votedId: integer('votedId'),
    votedDirectoryId: typeof votedDirectoryId === 'string' ? votedDirectoryId : ZERO_UUID,
  }
}

function checksum(fields: Readonly<Record<string, unknown>>): string {
  const bytes = new TextEncoder().encode(JSON.stringify(fields))
  return crc32c(bytes).toString(16).padStart(8, '0')
}

function corrupt(path: string, problem: string, cause?: unknown): QuorumError {
  return new QuorumError('QUORUM_STATE_CORRUPT', `Cannot read ${path}: ${problem}`, { cause })
}
