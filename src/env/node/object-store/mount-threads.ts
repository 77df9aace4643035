/**
 * Limits the file operations that run at once on a store's directory, across all stores of the process.
 *
 * An operation on a hung mount cannot be cancelled, and keeps one of libuv's four threads. Without the limit, a few
 * retries would take them all and stop the broker's own disk I/O.
 */

const THREADS_MAX = 2

interface Mount {
  runningCount: number
  readonly waiting: Set<() => void>
}

/** The mounts that have an operation running, by root path. */
const mounts = new Map<string, Mount>()

/** @param signal - Withdraws the operation unless it has begun. */
export async function onMountThread<T>(
  root: string,
  signal: AbortSignal | null,
  operation: () => Promise<T>,
): Promise<T> {
  signal?.throwIfAborted()
  const mount = mounts.get(root) ?? { runningCount: 0, waiting: new Set() }
  mounts.set(root, mount)
  if (mount.runningCount < THREADS_MAX) mount.runningCount++
  else await takeOverThread(mount, signal)
  try {
    return await operation()
  } finally {
    const [next] = mount.waiting
    if (next !== undefined) next()
    else if (--mount.runningCount === 0) mounts.delete(root)
  }
}

function takeOverThread({ waiting }: Mount, signal: AbortSignal | null): Promise<void> {
  return new Promise((resolve, reject) => {
    const begin = (): void => {
      waiting.delete(begin)
      signal?.removeEventListener('abort', withdraw)
      resolve()
    }
    const withdraw = (): void => {
      waiting.delete(begin)
      reject(new Error('the call has ended'))
    }
    waiting.add(begin)
    signal?.addEventListener('abort', withdraw, { once: true })
  })
}
