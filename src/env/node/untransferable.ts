/**
 * Keeps `postMessage` and `structuredClone` from detaching a buffer that several records share. They then throw a
 * `DataCloneError`.
 */

/**
 * Returns Node's `markAsUntransferable`, or null on a runtime that only imitates Node, where the module may be missing or the
 * function may throw.
 */
export function findTransferGuard(): ((buffer: ArrayBufferLike) => void) | null {
  try {
    const { markAsUntransferable } = process.getBuiltinModule('node:worker_threads')
    markAsUntransferable(new ArrayBuffer(0))
    return markAsUntransferable
  } catch {
    return null
  }
}
