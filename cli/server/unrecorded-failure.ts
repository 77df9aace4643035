/**
 * Keeps the process alive after a disk failure that the broker could not record. The next start would trust unsynced data, and
 * Docker and Kubernetes restart a process whatever its exit code. See docs/development/decisions/0006-after-a-failed-sync.md.
 */
import { rm } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { CommandError, describeError, printError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import type { Terminal } from '../terminal/terminal.ts'

const RETRY_MS = 1000

/**
 * Tries to remove the no-failure marker until that succeeds. A restart is then safe.
 *
 * @throws {CommandError} If `stop` aborts first.
 */
export async function awaitRecordedFailure(
  err: Terminal,
  markerPath: string,
  cause: unknown,
  stop: AbortSignal,
): Promise<void> {
  const failure = (advice: string): CommandError =>
    new CommandError(
      EXIT.unsafeRestart,
      `Cannot record a disk failure for the next start${cause instanceof Error ? `: ${cause.message}` : ''}`,
      advice,
      { cause },
    )
  const remove = (): Promise<boolean> =>
    rm(markerPath, { force: true }).then(
      () => true,
      () => false,
    )
  for (let isFirst = true; !(await remove()); isFirst = false) {
    if (stop.aborted)
      throw failure('Reboot the machine or drop the page cache before you start the broker again')
    if (isFirst)
      await printError(
        err,
        describeError(
          failure('Repair the disk. The broker has stopped, and its process exits once a restart is safe'),
        ),
      )
    await sleep(RETRY_MS, undefined, { signal: stop }).catch(() => undefined)
  }
}
