/** Removes a directory recursively, if it exists. Not atomic: a crash leaves part of it. */
import { FileError, type FileSystem } from '../../env/index.ts'

export async function removeTree(files: FileSystem, directory: string): Promise<void> {
  if ((await files.stat(directory)) === null) return
  for (const name of await files.list(directory)) {
    const path = `${directory}/${name}`
    try {
      // Tried before descending, so that a symbolic link is removed and its target is not.
      await files.remove(path)
    } catch (error) {
      if (!(error instanceof FileError) || error.code !== 'FILE_NOT_EMPTY') throw error
      await removeTree(files, path)
    }
  }
  await files.remove(directory)
}
