/** Lets the settings loader see this machine's files. The loader reports what is missing, so errors become absent values. */
import { accessSync, constants, readdirSync, readFileSync, statSync } from 'node:fs'
import { isFileManagerFile } from '../../src/base/file-manager-files.ts'
import type { ConfigSources } from '../../src/index.ts'

/** The file size limit, far above any real keystore or JAAS file. */
const FILE_BYTES_MAX = 16 * 1_048_576

export const localFiles: NonNullable<ConfigSources['localFiles']> = {
  read: (path) =>
    attempt(() => {
      const stats = statSync(path)
      return stats.isFile() && stats.size <= FILE_BYTES_MAX ? readFileSync(path) : null
    }),
  list: (directory) => attempt(() => readdirSync(directory).filter((name) => !isFileManagerFile(name))) ?? [],
  isMountPoint: (directory) =>
    (attempt(() => readFileSync('/proc/self/mounts', 'utf8')) ?? '').includes(` ${directory} `),
  isWritable: (directory) =>
    attempt(() => {
      accessSync(directory, constants.W_OK)
      return true
    }) ?? false,
}

function attempt<T>(task: () => T): T | null {
  try {
    return task()
  } catch {
    return null
  }
}
