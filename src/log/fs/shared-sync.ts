/** Lets concurrent callers share syncs. Each caller waits for a sync that begins after its call. Control plane. */
export function shareSync(sync: () => Promise<void>): () => Promise<void> {
  let running: Promise<void> | null = null
  let next: Promise<void> | null = null
  const runNext = async (): Promise<void> => {
    try {
      // Its failure is shared too: after a failed sync, the next one proves nothing.
      await running
    } finally {
      next = null
    }
    running = sync().finally(() => (running = null))
    await running
  }
  return () => (next ??= runNext())
}
