/** Runs for every test file, also where files share a process: what a file leaves behind is gone when it has ended. */
import { afterAll } from 'vitest'
import { killRunning } from './child-process.ts'
import { removeTemporaryDirectories } from './temp-directory.ts'

/** Removing the layers of a container image takes minutes on a busy disk. */
const CLEANUP_MS_MAX = 900_000

afterAll(async () => {
  await killRunning()
  await removeTemporaryDirectories()
}, CLEANUP_MS_MAX)
