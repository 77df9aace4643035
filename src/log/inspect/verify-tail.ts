/** Classifies an invalid batch past the recovery point for `millrace verify`, as the next startup will. Reads only. */
import type { File, FileSystem } from '../../env/index.ts'
import { examineTail } from '../recovery/invalid-tail.ts'

/**
 * Whether the invalid batch is corruption rather than a torn write.
 *
 * @param paths - The segment with the fault at `position`, and all later segments.
 * @param offset - The base offset expected at that position.
 */
export async function isCorruptTail(
  files: FileSystem,
  paths: readonly string[],
  position: number,
  offset: number,
): Promise<boolean> {
  const segments: { path: string; writtenBytes: number }[] = []
  for (const path of paths) segments.push({ path, writtenBytes: (await files.stat(path))?.size ?? 0 })
  const withFile = async <T>(path: string, use: (file: File) => Promise<T>): Promise<T> => {
    const file = await files.open(path, 'read')
    try {
      return await use(file)
    } finally {
      await file.close()
    }
  }
  const nonEmpty = segments.filter(({ writtenBytes }) => writtenBytes > 0)
  return (await examineTail({ withFile }, nonEmpty, { segmentIndex: 0, position, offset, fault: null }))
    .isCorrupt
}
