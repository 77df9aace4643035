/** Lets concurrent callers share syncs. Each caller waits for a sync that begins after its call. Control plane. */
export function shareSync(sync: () => Promise<void>): () => Promise<void> {
  let running: Promise<void> | null = null
  let next: Promise<void> | null = null
  const runNext = async (): Promise<void> => {
    try {
      // Wait for the running sync and propagate its failure: after a failed sync, a successful one proves nothing.
      await running
    } finally {
      next = null
    }
    running = sync().finally(() => (running = null))
    await running
  }
  return () => (next ??= runNext())
}
