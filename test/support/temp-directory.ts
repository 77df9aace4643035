/** Temporary directories that are gone when the test file has ended (end-of-file.ts). */
import { mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, sep } from 'node:path'

/**
 * A new, empty directory. To be called while a test file is collected, or in a hook or test of it. Its path has no link, unlike the
 * temporary directory of macOS, and forward slashes, as the file port needs on Windows.
 */
export function temporaryDirectory(name: string): string {
  const directory = mkdtempSync(join(realpathSync.native(tmpdir()), `millrace-${name}-`)).replaceAll(sep, '/')
  directories.push(directory)
  return directory
}

const directories: string[] = []

export async function removeTemporaryDirectories(): Promise<void> {
  for (const directory of directories.splice(0)) {
    try {
      rmSync(directory, { recursive: true, force: true })
    } catch {
      // Windows keeps a file until its last handle is closed. A stream of this process closes only while the event loop runs.
      await rm(directory, { recursive: true, force: true, maxRetries: 5 })
    }
  }
}
