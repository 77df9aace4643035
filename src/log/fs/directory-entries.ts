/**
 * Distinguishes log directories from entries that only have such a name, like `photos-2024`. The content decides: a broker never
 * opens, renames or removes an entry that holds none of its files. Control plane.
 */
import { isFileManagerFile } from '../../base/file-manager-files.ts'
import { FileError, type FileSystem } from '../../env/index.ts'
import { isUnreadable } from './atomic-file.ts'
import { isLeftoverName, isOwnFileName, META_PROPERTIES, PARTITION_METADATA } from './file-names.ts'

/** `unfinished`: the creation of a log was interrupted. `inaccessible`: the permissions forbid listing it. */
export type EntryKind = 'log' | 'unfinished' | 'empty' | 'foreign' | 'inaccessible'

/** @param path - An existing entry of the data directory, named `<topic>-<partition>`. */
export async function classifyEntry(files: Pick<FileSystem, 'list'>, path: string): Promise<EntryKind> {
  let names
  try {
    names = (await files.list(path)).filter((name) => !isFileManagerFile(name))
  } catch (error) {
    // Treat an unreadable directory as a log, so that opening it reports the device error.
    if (isUnreadable(error)) return 'log'
    if (error instanceof FileError && error.code === 'FILE_NO_ACCESS') return 'inaccessible'
    // The entry is not a directory.
    if (error instanceof FileError && error.code === 'FILE_NOT_FOUND') return 'foreign'
    throw error
  }
  if (names.length === 0) return 'empty'
  // A `meta.properties` file without partition metadata means that this is another broker's data directory.
  if (names.includes(META_PROPERTIES) && !names.includes(PARTITION_METADATA)) return 'foreign'
  if (names.some(isOwnFileName)) return 'log'
  return names.every(isLeftoverName) ? 'unfinished' : 'foreign'
}

/** Describes why the existing entry `name` cannot serve as a log directory. Returns null if it can, or if it does not exist. */
export async function findNameConflict(
  files: FileSystem,
  dataDirectory: string,
  name: string,
): Promise<string | null> {
  if ((await files.stat(`${dataDirectory}/${name}`)) === null) return null
  const names = await files.list(dataDirectory)
  if (!names.includes(name)) {
    const other = names.find((each) => each.toLowerCase() === name.toLowerCase()) ?? name
    return `${other} exists and the file system ignores case. Use another topic name or a case-sensitive volume`
  }
  const kind = await classifyEntry(files, `${dataDirectory}/${name}`)
  if (kind === 'inaccessible')
    return 'it exists and access is denied. Correct its permissions and restart the broker'
  if (kind === 'foreign') return 'it exists and is not a log directory. Move it away and restart the broker'
  return null
}
