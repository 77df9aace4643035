/** Recognizes the files that macOS and Windows put into any folder that a user opens, archives or copies. Control plane. */

const NAMES: ReadonlySet<string> = new Set(['.DS_Store', 'Thumbs.db', 'desktop.ini'])

/**
 * macOS keeps the attributes of `NAME` in `._NAME` in archives and on foreign disks. A topic's name may also start with `._`, so
 * this must not be applied to the directories of partitions.
 */
export function isFileManagerFile(name: string): boolean {
  return NAMES.has(name) || name.startsWith('._')
}
