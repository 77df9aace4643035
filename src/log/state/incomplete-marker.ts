/**
 * An empty file that marks a log as possibly missing synced records. It has no content to corrupt, and needs no data
 * block.
 *
 * Invariant: the marker is durable before the damaged bytes that revealed the loss are truncated or renamed. Control plane.
 */
import type { FileSystem } from '../../env/index.ts'
import { INCOMPLETE_MARKER } from '../fs/file-names.ts'

/** @param directory - The log's directory. */
export async function writeIncompleteMarker(files: FileSystem, directory: string): Promise<void> {
  const file = await files.open(`${directory}/${INCOMPLETE_MARKER}`, 'append')
  await file.close()
  await files.syncDirectory(directory)
}

export async function removeIncompleteMarker(files: FileSystem, directory: string): Promise<void> {
  await files.remove(`${directory}/${INCOMPLETE_MARKER}`)
  await files.syncDirectory(directory)
}
