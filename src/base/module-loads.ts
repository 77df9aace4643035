/**
 * Tracks dynamic imports, which take real time. A simulation pauses virtual time while an import is pending, so that its runs are
 * reproducible.
 */

let pendingCount = 0

export async function loadModule<T>(load: () => Promise<T>): Promise<T> {
  pendingCount++
  try {
    return await load()
  } finally {
    pendingCount--
  }
}

export function isLoadingModule(): boolean {
  return pendingCount > 0
}
