/**
 * Registers tasks on an abort signal, with one listener for each signal. A thousand calls may share the
 * signal that their owner aborts when it closes, and Node warns of a leak at eleven listeners.
 */

const tasksOf = new WeakMap<AbortSignal, Set<() => void>>()

/**
 * Runs `task` once when the signal fires, after the tasks that were registered before it. If the signal has already fired, the
 * task never runs.
 *
 * @param signal - If undefined, the task never runs.
 * @param task - Must not throw.
 * @returns A function that unregisters the task.
 */
export function onAbort(signal: AbortSignal | undefined, task: () => void): () => void {
  if (signal === undefined) return () => undefined
  const tasks = tasksOf.get(signal) ?? watch(signal)
  const entry = (): void => task() // Wrap the task, because other callers may register the same function and a Set would keep only one.
  tasks.add(entry)
  return () => {
    tasks.delete(entry)
  }
}

function watch(signal: AbortSignal): Set<() => void> {
  const tasks = new Set<() => void>()
  tasksOf.set(signal, tasks)
  signal.addEventListener(
    'abort',
    () => {
      // A task that is removed or added during this loop is not called.
      for (const entry of [...tasks]) if (tasks.delete(entry)) entry()
    },
    { once: true },
  )
  return tasks
}
