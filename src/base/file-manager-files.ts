/** Recognizes the files that macOS and Windows put into any folder that a user opens, archives or copies. Control plane. */

const NAMES: ReadonlySet<string> = new Set(['.DS_Store', 'Thumbs.db', 'desktop.ini'])

/**
 * Whether a file name belongs to a file manager. That includes `._NAME`, in which macOS keeps the attributes of `NAME` in
 * archives and on foreign disks. Do not apply this to partition directories, because a topic's name may also start with `._`.
 */
export function isFileManagerFile(name: string): boolean {
  return NAMES.has(name) || name.startsWith('._')
}
