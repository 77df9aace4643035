/** Removes a directory recursively, if it exists. Not atomic: a crash leaves part of it. */
import { FileError, type FileSystem } from '../../env/index.ts'

/** @param busyMsMax - As for `FileSystem.remove`. */
export async function removeTree(files: FileSystem, directory: string, busyMsMax?: number): Promise<void> {
  if ((await files.stat(directory)) === null) return
  for (const name of await files.list(directory)) {
    const path = `${directory}/${name}`
    try {
      // Try to remove the entry before descending into it, so that a symbolic link is removed and its target is not.
      await files.remove(path, busyMsMax)
    } catch (error) {
      if (!(error instanceof FileError) || error.code !== 'FILE_NOT_EMPTY') throw error
      await removeTree(files, path, busyMsMax)
    }
  }
  await files.remove(directory, busyMsMax)
}
