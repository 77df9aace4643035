/** Handles Ctrl-C, SIGTERM and SIGHUP. The first signal asks the command to finish, and a second one ends the process at once. */
import { EXIT } from './exit-codes.ts'
import { limitWaits } from './terminal/stalled-reader.ts'

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const
export type Interrupt = (typeof SIGNALS)[number]

/**
 * Calls `handle` for the first signal. From then on, output no longer waits for a reader that has stalled.
 *
 * @returns A function that removes the signal handlers.
 */
export function onInterrupt(handle: (signal: Interrupt) => void): () => void {
  let isAsked = false
  const listener = (signal: NodeJS.Signals): void => {
    if (isAsked) process.exit(EXIT.interrupted)
    isAsked = true
    limitWaits(process.stdout, process.stderr)
    handle(signal as Interrupt)
  }
  for (const signal of SIGNALS) process.on(signal, listener)
  return () => {
    for (const signal of SIGNALS) process.off(signal, listener)
  }
}
