/**
 * `partition.metadata` holds the topic ID of a log. It is the first file in the log's directory, so the directory of an
 * earlier topic of the same name is always detected and rejected (docs/development/faults.md RP-21).
 */
import type { FileSystem } from '../env/index.ts'
import { readWhole, writeAtomically } from './fs/atomic-file.ts'
import { PARTITION_METADATA } from './fs/file-names.ts'
import { LogError } from './log-error.ts'
import { formatPartitionMetadata, parsePartitionMetadata } from './manager/meta-properties.ts'

/** Durably creates the directory and its `partition.metadata` if they are missing. @throws {LogError} `LOG_WRONG_TOPIC` */
export async function claimDirectory(files: FileSystem, directory: string, topicId: string): Promise<void> {
  const found = await readTopicId(files, directory)
  if (found === null) {
    await files.makeDirectory(directory)
    // Sync the parent even if the directory existed: the process that created it may have crashed before this sync.
    await files.syncDirectory(directory.slice(0, Math.max(1, directory.lastIndexOf('/'))))
    return writeTopicId(files, directory, topicId)
  }
  if (found !== topicId) {
    throw new LogError(
      'LOG_WRONG_TOPIC',
      `Cannot open the log ${directory}: it belongs to topic id ${found}, expected ${topicId}`,
    )
  }
}

export function writeTopicId(files: FileSystem, directory: string, topicId: string): Promise<void> {
  return writeAtomically(files, directory, PARTITION_METADATA, formatPartitionMetadata(topicId))
}

/** @returns Null if the file is missing or invalid. */
export async function readTopicId(files: FileSystem, directory: string): Promise<string | null> {
  const content = await readWhole(files, `${directory}/${PARTITION_METADATA}`)
  return content && parsePartitionMetadata(content)
}
