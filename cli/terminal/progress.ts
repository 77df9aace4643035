/** Waits for a condition in the cluster by polling, and shows a progress line. Ctrl-C ends the wait, but not the operation in the cluster. */
import { pause, type Context } from '../context.ts'
import { EXIT } from '../exit-codes.ts'
import { onInterrupt } from '../interrupts.ts'

/** The poll interval in ms, which is responsive for the user without loading the controller. */
const POLL_MS = 500

export interface Progress {
  /** Shows progress. On a terminal it replaces the current line; otherwise it prints the text if it has changed. */
  show(text: string): Promise<void>
}

/**
 * Calls `look` at intervals until it returns true.
 *
 * @returns True on success. False after Ctrl-C, in which case the exit code is set.
 */
export async function waitFor(
  context: Context,
  look: (progress: Progress) => Promise<boolean>,
): Promise<boolean> {
  const { err } = context
  const interrupted = new AbortController()
  const release = onInterrupt(() => interrupted.abort())
  let shown = ''
  const progress: Progress = {
    show: async (text) => {
      if (err.isTty) err.overwrite(text)
      else if (text !== shown) await err.line(text)
      shown = text
    },
  }
  try {
    for (;;) {
      if (await look(progress)) return true
      await pause(context, POLL_MS, interrupted.signal)
      if (interrupted.signal.aborted) {
        context.exitCode = EXIT.interrupted
        return false
      }
    }
  } finally {
    err.overwrite('')
    release()
  }
}
